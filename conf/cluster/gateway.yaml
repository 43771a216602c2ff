# A gateway: one endpoint through which plain clients use a whole cluster. It keeps no data.
# Every option is explained in ../reference.yaml; options not set here have their defaults.
mode: gateway

resp:
  bind: [127.0.0.1]  # for clients on other hosts, add this host's address and set a password
  port: 6379
  # password: ""

cluster:
  node: 21
  coordinators:
    - 1=127.0.0.1:7501/7401
    - 2=127.0.0.1:7502/7402
    - 3=127.0.0.1:7503/7403

gateway:
  # standalone: yes   # clients see one plain server, even those that look for a cluster
  # seeds: [127.0.0.1:6381, 127.0.0.1:6382]  # nodes to ask if there are no coordinators
  # user: gateway     # the user as which it logs in to the nodes
  # password: ""

# sentinel:
#   announce: db1.example:6379  # the name by which clients of Sentinels reach this gateway

# If the cluster has a secret and TLS, as those of `holdfast init` do:
# cluster.secret: ""
# resp.plain: no
# tls:
#   cert_file: /etc/holdfast/machine1.pem
#   ca_file: /etc/holdfast/ca.crt
#   clients: no
#   links: yes

reactor:
  poll_us: 0  # it shares its processors with the nodes; with one of its own, use 50
