apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: millstream
  labels:
    app.kubernetes.io/name: millstream
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: millstream
