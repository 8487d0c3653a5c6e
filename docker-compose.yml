# For Compose 1.28 and later (docs/containers-and-ssh.md). Both commands build what they need.
#
#   docker compose run --rm chaos    the main job with its nodes in containers; exits with the verdict
#   docker compose up                five nodes to play with

x-downloads: &downloads  # your values, if you have set any
  PIP_INDEX_URL:
  PIP_EXTRA_INDEX_URL:
  PIP_TRUSTED_HOST:
  http_proxy:
  https_proxy:
  no_proxy:
  HTTP_PROXY:
  HTTPS_PROXY:
  NO_PROXY:

x-build: &build
  context: .
  dockerfile: cluster/image/Dockerfile.compose
  args:
    <<: *downloads
    BASE_IMAGE: ${REPRISE_BASE_IMAGE:-python:3.11-slim-bookworm}
    CLIENT_IMAGE: ${REPRISE_BASE_IMAGE:-docker:28-cli}  # with a base of your own, nothing else is pulled

x-node: &node
  image: reprise-node
  pull_policy: never
  depends_on: [n1]  # which builds the image; Compose 1 would otherwise try to pull it
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  read_only: true
  stop_signal: SIGTERM
  entrypoint: ["python", "-m", "reprise.reference_node", "--directory", "/node", "--nodes"]

services:
  # Runs `reprise control` from this folder. That starts a privileged container, which makes and breaks its own nodes.
  chaos:
    profiles: [chaos]  # `up` does not start it
    build: {<<: *build, target: chaos}
    command: ["run", "--world", "docker"]
    environment:
      <<: *downloads
      REPRISE_BASE_IMAGE:
      REPRISE_NO_PULL:
    volumes: [".:/checkout:ro", "/var/run/docker.sock:/var/run/docker.sock"]
    network_mode: bridge
    stop_grace_period: 1m  # for the cleanup

  n1:
    <<: *node
    build: {<<: *build, target: node}  # for all five: builds of one image at the same time may collide
    depends_on: []
    command: ["n1=n1:7000,n2=n2:7000,n3=n3:7000,n4=n4:7000,n5=n5:7000", "--name", "n1"]
    ports: ["127.0.0.1:17001:7000"]
    volumes: ["n1:/node"]
  n2:
    <<: *node
    command: ["n1=n1:7000,n2=n2:7000,n3=n3:7000,n4=n4:7000,n5=n5:7000", "--name", "n2"]
    ports: ["127.0.0.1:17002:7000"]
    volumes: ["n2:/node"]
  n3:
    <<: *node
    command: ["n1=n1:7000,n2=n2:7000,n3=n3:7000,n4=n4:7000,n5=n5:7000", "--name", "n3"]
    ports: ["127.0.0.1:17003:7000"]
    volumes: ["n3:/node"]
  n4:
    <<: *node
    command: ["n1=n1:7000,n2=n2:7000,n3=n3:7000,n4=n4:7000,n5=n5:7000", "--name", "n4"]
    ports: ["127.0.0.1:17004:7000"]
    volumes: ["n4:/node"]
  n5:
    <<: *node
    command: ["n1=n1:7000,n2=n2:7000,n3=n3:7000,n4=n4:7000,n5=n5:7000", "--name", "n5"]
    ports: ["127.0.0.1:17005:7000"]
    volumes: ["n5:/node"]

volumes:
  n1:
  n2:
  n3:
  n4:
  n5:
