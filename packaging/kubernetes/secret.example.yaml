apiVersion: v1
kind: Secret
metadata:
  name: millstream
  labels:
    app.kubernetes.io/name: millstream
stringData:
  mysql-password: a password
  doris-password: a password
