# One of three coordinators; each has its own cluster.node, addresses and data.dir. See
# docs/CLUSTER.md, and conf/reference.yaml for every option. When all nodes run for the first time: holdfast found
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

# Between machines, every process needs what follows. `holdfast init` writes all of it, with secrets
# and certificates: see docs/PRODUCTION.md. For backups, see docs/BACKUPS.md.
# resp.bind: [10.0.0.1]
# resp.password: ""
# resp.plain: no
# cluster.secret: ""
# cluster.label_copy: c1.label # it notices a wrong disk, and makes `holdfast found` needless
# tls:
#   cert_file: /etc/holdfast/machine1.pem
#   ca_file: /etc/holdfast/ca.crt
#   clients: no      # clients need no certificate of their own
#   links: yes
# http:
#   bind: [10.0.0.1]
#   port: 9380
#   password: ""
#   console: remote  # the dashboard's console, from other machines
