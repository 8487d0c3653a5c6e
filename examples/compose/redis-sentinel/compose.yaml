# A primary, a replica and three sentinels; system.py has the client.
# With SYNC=no, the scenario power-loss.toml fails.
x-server: &server
  build: .
  healthcheck:
    test: redis-cli ping | grep -q PONG
    interval: 1s
  x-reprise: {group: system, port: 6379}

x-sentinel: &sentinel
  build: .
  command: sentinel
  environment: {PRIMARY: redis1}
  depends_on:
    redis2: {condition: service_healthy}
  x-reprise: {port: 26379}

services:
  redis1:
    <<: *server
    environment: {SYNC: "${SYNC:-always}"}
    volumes: ["redis1:/data"]
  redis2:
    <<: *server
    environment: {SYNC: "${SYNC:-always}", PRIMARY: redis1}
    volumes: ["redis2:/data"]
    depends_on:
      redis1: {condition: service_healthy}
  sentinel1: *sentinel
  sentinel2: *sentinel
  sentinel3: *sentinel

volumes:
  redis1:
  redis2:
