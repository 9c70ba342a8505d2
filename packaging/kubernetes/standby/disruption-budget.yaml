apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: millstream
  labels:
    app.kubernetes.io/name: millstream
spec:
  maxUnavailable: 1
  # An outage of Doris makes both pods unready, and must not block node drains.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: millstream
