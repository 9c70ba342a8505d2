apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: millstream
  labels:
    app.kubernetes.io/name: millstream
spec:
  # Only one process may run a pipeline. A StatefulSet stops the old pod before it starts the new one.
  replicas: 1
  # A pod that is not ready must not block the update that fixes it.
  podManagementPolicy: Parallel
  serviceName: millstream
  selector:
    matchLabels:
      app.kubernetes.io/name: millstream
  template:
    metadata:
      labels:
        app.kubernetes.io/name: millstream
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Must be longer than shutdown_timeout.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: millstream
          # Change this to the registry that you pushed the image to.
          image: localhost/millstream:0.1.0
          args: [run, -c, /etc/millstream/millstream.toml, --log-format, json]
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - name: http
              containerPort: 9870
          startupProbe:
            httpGet: { path: /health/live, port: http }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /health/live, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: http }
            timeoutSeconds: 5
          # Sized for the default, memory = "128MiB".
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: config, mountPath: /etc/millstream, readOnly: true }
            - { name: secret, mountPath: /run/secrets/millstream, readOnly: true }
            - { name: state, mountPath: /var/lib/millstream }
      volumes:
        - name: config
          configMap:
            name: millstream
        - name: secret
          secret:
            secretName: millstream
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
