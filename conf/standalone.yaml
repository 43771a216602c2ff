# One process, one durable store, for clients on this host. `make run` starts it.
# Every option is explained in reference.yaml; options not set here have their defaults.
mode: standalone

resp:
  bind: [127.0.0.1]  # for clients on other hosts, add this host's address and set a password
  port: 6380
  # password: ""

data:
  dir: ./data  # relative to the working directory

engine:
  type: disk

durability: always  # a write is on disk before it is acknowledged
