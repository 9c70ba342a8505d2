# Runs one command on the pipeline's state while its pod cannot start. docs/installing.md shows the steps.
apiVersion: batch/v1
kind: Job
metadata:
  name: millstream-command
spec:
  # A failed command is not repeated.
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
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
          # Use the image of the StatefulSet.
          image: localhost/millstream:0.1.0
          # Replace this with your command, such as [resync, --rebuild, shop.orders].
          args: [status]
          resources:
            requests: { cpu: 100m, memory: 256Mi }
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
          persistentVolumeClaim:
            claimName: state-millstream-0
