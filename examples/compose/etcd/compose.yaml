# Three members of etcd. With DATA=/scratch they keep their data in memory, and a run fails.
x-reprise:
  keep_variables: [DATA]  # no secret, and a replay needs it

x-member: &member
  build: .
  tmpfs: [/scratch]
  environment:
    ETCD_DATA_DIR: ${DATA:-/var/lib/etcd}/data
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    ETCD_HEARTBEAT_INTERVAL: 50
    ETCD_ELECTION_TIMEOUT: 500
  x-reprise: {protocol: etcd}

services:
  etcd1:
    <<: *member
    command: --name etcd1 --initial-advertise-peer-urls http://etcd1:2380 --advertise-client-urls http://etcd1:2379
  etcd2:
    <<: *member
    command: --name etcd2 --initial-advertise-peer-urls http://etcd2:2380 --advertise-client-urls http://etcd2:2379
  etcd3:
    <<: *member
    command: --name etcd3 --initial-advertise-peer-urls http://etcd3:2380 --advertise-client-urls http://etcd3:2379
