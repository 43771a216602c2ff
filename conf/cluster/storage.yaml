# A storage node; each has its own cluster.node, addresses and data.dir. See docs/CLUSTER.md, and
# conf/reference.yaml for every option. When all nodes run for the first time: holdfast found
mode: storage

resp:
  port: 7391

data:
  dir: ./data/s1

# gateway:
#   port: 6379       # for plain clients, at each node
#   standalone: yes  # they see one plain server

cluster:
  node: 11
  listen: 127.0.0.1:7491
  coordinators:
    - 1=127.0.0.1:7501/7401
    - 2=127.0.0.1:7502/7402
    - 3=127.0.0.1:7503/7403

# Between machines, every process needs what follows. `holdfast init` writes all of it, with secrets
# and certificates: see docs/PRODUCTION.md. For backups, see docs/BACKUPS.md.
# resp.bind: [10.0.0.1]
# resp.password: ""
# resp.plain: no
# cluster.secret: ""
# cluster.label_copy: s1.label # it notices a wrong disk, and makes `holdfast found` needless
# tls:
#   cert_file: /etc/holdfast/machine1.pem
#   ca_file: /etc/holdfast/ca.crt
#   clients: no      # clients need no certificate of their own
#   links: yes
#   replication: no  # MIGRATE reaches a Redis without TLS
