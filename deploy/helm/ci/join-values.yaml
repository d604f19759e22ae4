# Nodes that join a cluster which runs outside Kubernetes.
env:
  REGION: ap-southeast-1
secrets:
  CAP_KEY_ACTIVE: dGhpc2lzYXNhbXBsZWtleWZvcmRlbW9zdHJhdGlvbnB1cnBvc2Vz
  CLUSTER_SECRET: the-secret-of-the-running-cluster
cluster:
  join: agentstate-0.eu.example.com:7400,agentstate-1.eu.example.com:7400
