# Three secured nodes on one machine. docs/how-to/compose.md has the steps.
name: mainstem

x-node: &node
  image: mainstem:0.6.0
  # The image comes from `docker load`. One with this name in a public registry isn't ours.
  pull_policy: never
  environment:
    MAINSTEM_CLUSTER: mainstem-1,mainstem-2,mainstem-3
    MAINSTEM_CLUSTER_KEY: /etc/mainstem/cluster.key
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A node that was removed from the cluster must be taken out of this file.
  restart: unless-stopped
  # A clean stop writes all logs to disk, and saves the next start their recovery.
  stop_grace_period: 5m

# A directory, because a mounted file keeps its old content after a rename, which would break a rotation.
x-key: &key
  type: bind
  source: ./private/key
  target: /etc/mainstem
  read_only: true
  bind: { create_host_path: false }

# Containers use port 9092. The listener HOST tells the clients on this machine the published ports.
services:
  mainstem-1:
    <<: *node
    hostname: mainstem-1
    command:
      - server
      - --secure
      - --set=listeners=SASL_SSL://:9092,HOST://:9094
      - --set=listener.security.protocol.map=SASL_SSL:SASL_SSL,HOST:SASL_SSL
      - --set=advertised.listeners=HOST://localhost:9092
    ports: ["127.0.0.1:9092:9094", "127.0.0.1:8080:8080"]
    volumes: [*key, "data-1:/mainstem-data"]

  mainstem-2:
    <<: *node
    hostname: mainstem-2
    command:
      - server
      - --secure
      - --set=listeners=SASL_SSL://:9092,HOST://:9094
      - --set=listener.security.protocol.map=SASL_SSL:SASL_SSL,HOST:SASL_SSL
      - --set=advertised.listeners=HOST://localhost:9192
    ports: ["127.0.0.1:9192:9094", "127.0.0.1:8180:8080"]
    volumes: [*key, "data-2:/mainstem-data"]

  mainstem-3:
    <<: *node
    hostname: mainstem-3
    command:
      - server
      - --secure
      - --set=listeners=SASL_SSL://:9092,HOST://:9094
      - --set=listener.security.protocol.map=SASL_SSL:SASL_SSL,HOST:SASL_SSL
      - --set=advertised.listeners=HOST://localhost:9292
    ports: ["127.0.0.1:9292:9094", "127.0.0.1:8280:8080"]
    volumes: [*key, "data-3:/mainstem-data"]

volumes:
  data-1:
  data-2:
  data-3:
