# /etc/sluice/mirror.yaml: the settings of sluice-mirror.service, which needs no Kafka. Name your database below, and then run
# systemctl enable --now sluice-mirror.
# All users can read this file. Put the password into /etc/sluice/mirror.env (mode 0600), as SLUICE_MIRROR_PASSWORD=….
mirror:
  # url: postgres://sluice@localhost/shop
  data: /var/lib/sluice-mirror/data
# A directory that the user sluice may write to, or a bucket: s3://bucket/prefix?region=eu-central-1
# With a bucket, mirror.data is only a cache.
lake.url: file:///var/lib/sluice-mirror/lake
# Another address needs access.users or access.tokens. Without them, the port serves only root and the group sluice, which you join with
# sudo usermod -aG sluice $USER.
rest.listen: 127.0.0.1:8083
