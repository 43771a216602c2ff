# One of three coordinators; each has its own cluster.node, addresses and data.dir. See
# docs/CLUSTER.md, and conf/reference.yaml for every option.
mode: coordinator

resp:
  port: 7401 # VIEW, NODE and SHARD for operators

data:
  dir: ./data/c1

engine:
  wal_bytes: 16mb
checkpoint:
  log_bytes: 4mb

cluster:
  node: 1
  coordinators:
    - 1=127.0.0.1:7501/7401
    - 2=127.0.0.1:7502/7402
    - 3=127.0.0.1:7503/7403
  # Used when the cluster is created:
  shards: 2
  replicas: 3
  first_nodes: 3
