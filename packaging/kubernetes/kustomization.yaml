# The base configuration. It omits the Secret, so applying it never overwrites passwords. See secret.example.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - manifests/configmap.yaml
  - manifests/service.yaml
  - manifests/statefulset.yaml
