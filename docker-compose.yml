# Five nodes to play with: `./reprise image`, then `docker-compose up` (docs/containers-and-ssh.md). Runs need none of this:
# `./reprise run --world docker` makes its own containers and breaks them. Works with Compose v1 and v2.
version: "2.4"

x-node: &node
  image: reprise-node
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  read_only: true
  stop_signal: SIGTERM
  entrypoint: ["python", "-m", "cluster.reference.node.start_node", "--directory", "/node", "--nodes"]

services:
  n1:
    <<: *node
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
