# /etc/sluice/sluice.yaml. Each setting may also be given as SLUICE_… in the environment or as a flag.
node:
  id: lake-1
  # zone: eu-central-1a
data.dir: /var/lib/sluice
# All nodes must see the same lake. Put the bucket's credentials into /etc/sluice/sluice.env. A directory, such as file:///srv/lake, works
# only for a single node, or if every node mounts the same shared file system there.
lake.url: s3://bucket/prefix?region=eu-central-1
kafka:
  bootstrap.servers: kafka-1:9092,kafka-2:9092
rest:
  listen: :8083
  advertised: lake-1:8083
peer:
  listen: :8093
  advertised: lake-1:8093
# The node listens on all addresses, so callers and other nodes must identify themselves. `sluice auth user NAME` prints a line for the
# file of users. Put the same SLUICE_CLUSTER_SECRET=… into /etc/sluice/sluice.env (mode 0600) on every node.
access.users: /etc/sluice/users
# The same list on every node; a node may find itself in it. Left out: a cluster of one.
cluster.join: lake-1:8093,lake-2:8093,lake-3:8093
log.format: json
