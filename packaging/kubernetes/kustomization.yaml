# The base. The Secret is not in it, so that applying it never overwrites passwords: see secret.example.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - manifests/configmap.yaml
  - manifests/service.yaml
  - manifests/statefulset.yaml
