apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: millstream
  labels:
    app.kubernetes.io/name: millstream
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: millstream
  podMetricsEndpoints:
    - port: http
      path: /metrics
