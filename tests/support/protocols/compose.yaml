# One server for each protocol, with a login as its official image takes it.
# COMPOSE_PROFILES chooses one, and IMAGE has its programs.
x-server: &server
  image: ${IMAGE}
  entrypoint: [bash, /proof/start.sh, "${RESTORE}"]
  volumes: [/data, ".:/proof:ro"]
  secrets: [password]

services:
  mariadb:
    <<: *server
    profiles: [mariadb]
    command: mariadbd --innodb-log-file-size=8M
    environment: {MYSQL_USER: app, MYSQL_DATABASE: shop, MYSQL_PASSWORD_FILE: /run/secrets/password}
    x-reprise: {protocol: mariadb}
  mysql:
    <<: *server
    profiles: [mysql]
    command: mysqld --innodb-redo-log-capacity=8M --mysqlx=OFF --performance-schema=OFF
    environment: {MYSQL_ROOT_PASSWORD_FILE: /run/secrets/password}
    x-reprise: {protocol: mysql}
  mongodb:
    <<: *server
    profiles: [mongodb]
    command: >-
      mongod --auth --bind_ip_all --dbpath /data/db
      --wiredTigerEngineConfigString log=(file_max=2MB,prealloc=false)
    environment:
      MONGO_INITDB_ROOT_USERNAME: app
      MONGO_INITDB_ROOT_PASSWORD_FILE: /run/secrets/password
    x-reprise: {protocol: mongodb}
  nats:
    <<: *server
    profiles: [nats]
    command: nats-server --jetstream --store_dir /data/db --user app --pass throwaway
    x-reprise: {protocol: nats}
  rabbitmq:
    <<: *server
    profiles: [rabbitmq]
    command: rabbitmq-server
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: p@ss/w0rd
      RABBITMQ_DEFAULT_VHOST: shop
      RABBITMQ_MNESIA_BASE: /data/db
      RABBITMQ_LOGS: "-"
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: +S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none
    x-reprise: {protocol: rabbitmq}
  zookeeper:
    <<: *server
    profiles: [zookeeper]
    command: >-
      java -Xmx256m -Dzookeeper.admin.enableServer=false -Dzookeeper.preAllocSize=64
      -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.ZooKeeperServerMain 2181 /data/db
    x-reprise: {protocol: zookeeper}

secrets:
  password: {file: password.txt}
