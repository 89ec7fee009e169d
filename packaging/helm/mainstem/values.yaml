# With these defaults, the release `mainstem` equals packaging/cluster/kubernetes.yaml. docs/how-to/kubernetes.md has the steps.

image:
  # There is no public image. Push it to your registry.
  repository: registry.example/mainstem
  # By default, the chart's appVersion. It may end with @sha256:DIGEST.
  tag: ""
  # Always, IfNotPresent or Never. By default, Kubernetes decides.
  pullPolicy: ""
  # Names of Secrets.
  pullSecrets: []

# At least 3. Run `mainstem cluster remove` before you lower it.
replicas: 3

# The volume of each pod. Kubernetes rejects a change after the installation.
storage:
  size: 100Gi
  # By default, the default storage class.
  class: ""

# Helm merges your values with these, so raise the request and the limit of memory together.
resources:
  requests: { cpu: "1", memory: 4Gi }
  limits: { memory: 4Gi }

# Properties of every node, such as `num.partitions: 6`. Whoever can read the pod sees them, so use placeholders for passwords.
properties: {}
# More options of `mainstem server`, each as one word, such as --state-memory=1GiB.
extraArgs: []
# More variables, such as `AWS_REGION: eu-west-1`.
env: {}

# Names of Secrets that you create.
secrets:
  # It has the entry cluster.key. By default, RELEASE-key.
  clusterKey: ""
  # Each entry of these becomes a variable.
  env: []
  # Each entry of these becomes the file /etc/secrets/SECRET/ENTRY.
  files: []

# An account that you create, for example for a cloud's identity.
serviceAccountName: ""
podLabels: {}
podAnnotations: {}

# With false, pods may share a machine, whose loss can then take all copies of a record. Use that only for a trial.
onePodPerMachine: true
# Sets broker.rack to the zone of each pod, so that the replicas of a partition are in different zones. It needs Kubernetes 1.35.
zoneAsRack: false
# These are as in a pod's spec.
nodeSelector: {}
nodeAffinity: {}
tolerations: []
priorityClassName: ""
