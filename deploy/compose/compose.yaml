# docker compose -f deploy/compose/compose.yaml up --build --wait
# PostgreSQL, Kafka, SeaweedFS and a cluster of three nodes. REST of the nodes: localhost:8083, :8084, :8085, for this machine alone:
#   curl -u admin:sluice-secret localhost:8083/connectors
# To make live tables of the database shop:
#   export SLUICE_USER=admin SLUICE_PASSWORD=sluice-secret
#   sluice connector create shop connector.class=PostgresSource topic.prefix=shop \
#     database.hostname=postgres database.dbname=shop database.user=app 'database.password=${env:SHOP_PASSWORD}'
#   sluice connector create shop-lake topics.regex='shop\..+\..+' commit.cost.limit=0
#   docker compose -f deploy/compose/compose.yaml exec postgres psql -U app shop -c "UPDATE orders SET status = 'PAID' WHERE id = 1"
#   sluice source verify shop
# commit.cost.limit=0 suits storage whose requests are free, such as this SeaweedFS. Without it, busy tables commit less often.
# The data is in named volumes, which `down --volumes` deletes.
name: sluice

x-node: &node
  # Each node gets a tag of its own, since builds that run at the same time must not share one.
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile
  depends_on:
    kafka: { condition: service_healthy }
    postgres: { condition: service_healthy }
    seaweedfs: { condition: service_healthy }
  configs: [{ source: users, target: /etc/sluice/users }]
  stop_grace_period: 60s
  restart: unless-stopped

x-env: &env
  SLUICE_KAFKA_BOOTSTRAP_SERVERS: kafka:9092
  SLUICE_LAKE_URL: s3://lake/?endpoint=http://seaweedfs:8333&region=us-east-1&use_path_style=true
  SLUICE_CLUSTER_JOIN: node-1:8093,node-2:8093,node-3:8093
  SLUICE_ACCESS_USERS: /etc/sluice/users
  SLUICE_CLUSTER_SECRET: sluice-secret-of-all-nodes
  SHOP_PASSWORD: shop-secret
  AWS_ACCESS_KEY_ID: sluice
  AWS_SECRET_ACCESS_KEY: sluice-secret

# admin's password is sluice-secret; `sluice auth user NAME` makes such lines (with $ written twice here).
configs:
  users:
    content: "admin:$$2a$$10$$lNRWAbPWjXJWp9vojppLduAR5VdcKQloIiSwxixnChEQkiJ/KOkRC"
  shop:
    content: |
      CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, status text NOT NULL, total numeric(12,2), placed timestamptz);
      INSERT INTO orders (status, total, placed) SELECT 'NEW', i * 1.25, now() FROM generate_series(1, 1000) i;

services:
  postgres:
    image: postgres:18.6
    command: ["postgres", "-c", "wal_level=logical", "-c", "max_slot_wal_keep_size=4GB"]
    environment: { POSTGRES_DB: shop, POSTGRES_USER: app, POSTGRES_PASSWORD: shop-secret }
    configs: [{ source: shop, target: /docker-entrypoint-initdb.d/shop.sql }]
    volumes: ["postgres:/var/lib/postgresql"]
    healthcheck:
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "app", "-d", "shop"]
      interval: 5s
      retries: 20

  kafka:
    image: apache/kafka:4.3.1
    volumes: ["kafka:/var/lib/kafka/data"]
    healthcheck:
      test: ["CMD-SHELL", "/opt/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list"]
      interval: 5s
      timeout: 10s
      retries: 20
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1

  seaweedfs:
    image: chrislusf/seaweedfs:4.47
    command: ["mini", "-dir=/data", "-bucket=lake", "-master.telemetry=false"]
    environment: { AWS_ACCESS_KEY_ID: sluice, AWS_SECRET_ACCESS_KEY: sluice-secret }
    volumes: ["lake:/data"]
    ports: ["127.0.0.1:9000:8333"]
    healthcheck: # S3 answers, and the bucket exists
      test: ["CMD-SHELL", "wget -qO /dev/null http://127.0.0.1:8333/healthz && wget -qO /dev/null http://127.0.0.1:8888/buckets/lake/"]
      interval: 5s
      retries: 20

  node-1:
    <<: *node
    hostname: node-1
    volumes: ["node-1:/var/lib/sluice"]
    environment: { <<: *env, SLUICE_NODE_ID: node-1, SLUICE_REST_ADVERTISED: "node-1:8083", SLUICE_PEER_ADVERTISED: "node-1:8093" }
    ports: ["127.0.0.1:8083:8083"]
  node-2:
    <<: *node
    hostname: node-2
    volumes: ["node-2:/var/lib/sluice"]
    environment: { <<: *env, SLUICE_NODE_ID: node-2, SLUICE_REST_ADVERTISED: "node-2:8083", SLUICE_PEER_ADVERTISED: "node-2:8093" }
    ports: ["127.0.0.1:8084:8083"]
  node-3:
    <<: *node
    hostname: node-3
    volumes: ["node-3:/var/lib/sluice"]
    environment: { <<: *env, SLUICE_NODE_ID: node-3, SLUICE_REST_ADVERTISED: "node-3:8083", SLUICE_PEER_ADVERTISED: "node-3:8093" }
    ports: ["127.0.0.1:8085:8083"]

volumes:
  postgres:
  kafka:
  lake:
  node-1:
  node-2:
  node-3:
