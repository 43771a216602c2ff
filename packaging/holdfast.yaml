# The server that systemd starts as `holdfast`. Every option: man holdfast.yaml
# After a change: holdfast check /etc/holdfast/holdfast.yaml, then systemctl restart holdfast
mode: standalone

resp:
  bind: [127.0.0.1]  # other hosts: add an address of this one, and set a password
  port: 6380
  # password: ""

http:  # curl localhost:9380/ready; and /metrics, for Prometheus
  port: 9380
  bind: [127.0.0.1]

data:
  dir: /var/lib/holdfast/main

# Once this file exists, the server does not start with a missing or wrong data.dir. To begin anew,
# remove the file. Each server needs its own, and one with machine.processes cannot have any.
cluster.label_copy: main.label

durability: always  # an OK means: on stable media
