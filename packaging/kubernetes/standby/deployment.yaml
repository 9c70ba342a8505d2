# In place of the StatefulSet, for a configuration with state.url: docs/operations.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: millstream
  labels:
    app.kubernetes.io/name: millstream
spec:
  # One works, one waits. A standby is ready once it could take over.
  replicas: 2
  strategy:
    # So that two nodes are enough.
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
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
      # Longer than shutdown_timeout.
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: millstream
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
          # Name the registry that you pushed it to.
          image: localhost/millstream:0.1.0
          args: [run, -c, /etc/millstream/millstream.toml, --log-format, json]
          terminationMessagePolicy: FallbackToLogsOnError
          envFrom:
            - secretRef: { name: millstream-store }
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
          # For the default of memory = "128MiB".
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
        - name: state
          emptyDir: {}
