# A shop: the web server queues each order in Redis, and the worker writes its invoice to PostgreSQL.
# With IDEMPOTENT=no an order is billed again after a crash of the worker, and a run fails.
x-reprise:
  promises: {jobs: exactly-once}
  settle_s: 2

x-application: &application
  build: .
  restart: always
  environment:
    PGHOST: db
    PGUSER: postgres
    REDIS_HOST: queue
    IDEMPOTENT: ${IDEMPOTENT:-yes}
  depends_on:
    db: {condition: service_healthy}
    queue: {condition: service_healthy}

services:
  web:
    <<: *application
    command: python3 web.py
    expose: [8000]
    x-reprise: {client: ./client.py}
  worker:
    <<: *application
    command: python3 worker.py
  db:
    build: .
    command: sh start-postgres.sh
    volumes: ["invoices:/data"]
    healthcheck:
      test: /usr/lib/postgresql/*/bin/pg_isready -h 127.0.0.1 -U postgres
      interval: 1s
  queue:
    build: .
    command: sh start-redis.sh
    volumes: ["orders:/data"]
    healthcheck:
      test: redis-cli ping | grep -q PONG
      interval: 1s

volumes:
  invoices:
  orders:
