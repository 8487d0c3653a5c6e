# Redis, and a container with test commands for Antithesis. Nothing here is written for Reprise.
# With SYNC=no a power loss takes acknowledged orders, and a run fails.
services:
  db:
    build: {context: ., target: db}
    command: --appendfsync ${SYNC:-always}
    volumes: ["orders:/data"]
    healthcheck:
      test: redis-cli ping | grep -q PONG
      interval: 1s
  shop:
    build: {context: ., target: shop}
    depends_on:
      db: {condition: service_healthy}
volumes:
  orders:
