# Settings of the service. After a change: sluice doctor --config /etc/sluice/sluice.yaml, then systemctl restart sluice.
# This file can be read by all users. Secrets go to /etc/sluice/sluice.env (mode 0600), as SLUICE_… variables.
data.dir: /var/lib/sluice
# A folder that the user sluice may write to, or a bucket: s3://bucket/prefix?region=eu-central-1
# In a new directory, most tables keep only their latest 1,000 versions, so that they do not fill the disk (docs/sizing.md#old-versions).
lake.url: file:///var/lib/sluice/lake
kafka:
  bootstrap.servers: localhost:9092
# Other addresses need access.users and cluster.secret (docs/access.md). Without them, the ports serve only root and the group sluice, which
# you join with sudo usermod -aG sluice $USER.
rest:
  listen: 127.0.0.1:8083
peer:
  listen: 127.0.0.1:8093
