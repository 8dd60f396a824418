# Three members of one cluster, founded by pgraft.initial_cluster:
#
#     docker compose -f docker/compose.yaml up --build
#     docker compose -f docker/compose.yaml exec pgraft1 psql -U postgres -c 'CREATE EXTENSION pgraft'
#     docker compose -f docker/compose.yaml exec pgraft1 psql -U postgres -c 'SELECT * FROM pgraft_get_nodes()'
#
# PostgreSQL of member N is published on port 5430+N of the loopback interface;
# the Raft ports stay inside the network. The password is for a demonstration.
name: pgraft

x-member: &member
  image: pgraft:1.2
  build:
    context: ..
    dockerfile: docker/Dockerfile
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD-SHELL", "pg_isready -U postgres -d postgres"]
    interval: 5s
    timeout: 3s
    retries: 12

x-environment: &environment
  POSTGRES_PASSWORD: pgraft
  PGRAFT_CLUSTER_ID: compose
  PGRAFT_PORT: "7001"
  PGRAFT_LISTEN_ADDRESS: "*"
  PGRAFT_INITIAL_CLUSTER: 1=pgraft1:7001,2=pgraft2:7001,3=pgraft3:7001

services:
  pgraft1:
    <<: *member
    hostname: pgraft1
    environment:
      <<: *environment
      PGRAFT_NODE_ID: "1"
      PGRAFT_ADDRESS: pgraft1
    ports: ["127.0.0.1:5431:5432"]
    volumes: ["data1:/var/lib/postgresql/data"]

  pgraft2:
    <<: *member
    hostname: pgraft2
    environment:
      <<: *environment
      PGRAFT_NODE_ID: "2"
      PGRAFT_ADDRESS: pgraft2
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["data2:/var/lib/postgresql/data"]

  pgraft3:
    <<: *member
    hostname: pgraft3
    environment:
      <<: *environment
      PGRAFT_NODE_ID: "3"
      PGRAFT_ADDRESS: pgraft3
    ports: ["127.0.0.1:5433:5432"]
    volumes: ["data3:/var/lib/postgresql/data"]

volumes:
  data1:
  data2:
  data3:
