# docker compose -f deploy/compose/mirror.yaml up --build
# PostgreSQL and one mirror, without Kafka. The console is at http://localhost:8083/console, for this machine alone. Sign in as admin with
# the password sluice-secret. To see a change arrive:
#   export SLUICE_USER=admin SLUICE_PASSWORD=sluice-secret
#   docker compose -f deploy/compose/mirror.yaml exec postgres psql -U app shop -c "UPDATE orders SET status = 'PAID' WHERE id = 1"
#   sluice source verify shop
# For your own database, change SLUICE_MIRROR_URL and the passwords, and remove the service postgres.
name: sluice-mirror

services:
  mirror:
    image: sluice
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    command: ["mirror", "--every", "1m"]
    depends_on:
      postgres: { condition: service_healthy }
    environment:
      SLUICE_MIRROR_URL: postgres://app@postgres/shop
      SLUICE_MIRROR_PASSWORD: shop-secret
      SLUICE_MIRROR_DATA: /var/lib/sluice/mirror
      # With a bucket, such as s3://bucket/lake, the volume is only a cache.
      SLUICE_LAKE_URL: file:///var/lib/sluice/lake
      SLUICE_REST_LISTEN: ":8083"
      SLUICE_ACCESS_USERS: /etc/sluice/users
    configs: [{ source: users, target: /etc/sluice/users }]
    volumes: ["data:/var/lib/sluice"]
    ports: ["127.0.0.1:8083:8083"]
    stop_grace_period: 60s
    restart: unless-stopped

  postgres:
    extends: { file: compose.yaml, service: postgres }

volumes:
  data:
  postgres:

# `sluice auth user NAME` makes such lines (with $ written twice here).
configs:
  users:
    content: "admin:$$2a$$10$$lNRWAbPWjXJWp9vojppLduAR5VdcKQloIiSwxixnChEQkiJ/KOkRC"
  shop:
    content: |
      CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, status text NOT NULL, total numeric(12,2), placed timestamptz);
      INSERT INTO orders (status, total, placed) SELECT 'NEW', i * 1.25, now() FROM generate_series(1, 1000) i;
