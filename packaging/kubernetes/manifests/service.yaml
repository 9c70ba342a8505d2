apiVersion: v1
kind: Service
metadata:
  name: millstream
  labels:
    app.kubernetes.io/name: millstream
spec:
  clusterIP: None
  # Metrics and the status page must stay reachable while the pod is not ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: millstream
  ports:
    - name: http
      port: 9870
      targetPort: http
