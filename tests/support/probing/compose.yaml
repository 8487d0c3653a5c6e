x-probe: &probe
  image: reprise-test-probe
  environment: {REPLACED: "${FROM_FILE}", DOLLAR: "$$1", CONTAINER: "${CONTAINER}"}
  extra_hosts: ["elsewhere:127.0.0.9"]
  tmpfs: [/memory]
  healthcheck: {test: redis-cli ping && test -e /memory/file, interval: 200ms, retries: 1000}

services:
  job:
    image: reprise-test-probe
    hostname: job
    entrypoint: probe.sh job
    volumes: ["shared:/shared"]
  db:
    <<: *probe
    hostname: db-host
    container_name: ${CONTAINER}
    networks: {default: {aliases: [db-alias]}}
    volumes: ["data:/data", "shared:/shared", "./host:/host", "./fixed:/fixed:ro"]
    depends_on: {job: {condition: service_completed_successfully}}
    x-reprise: {protocol: redis}
  other-one:
    <<: *probe
    hostname: other
    user: app
    working_dir: /var/state
    command: two 'words in one'
    volumes: ["shared:/shared:ro"]
    depends_on: {db: {condition: service_healthy}}

volumes: {data: {}, shared: {}}
