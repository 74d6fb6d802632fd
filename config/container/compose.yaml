# Three servers on one machine, each with a volume of its own:
#   docker compose -f config/container/compose.yaml up --build --wait
# The API and the web page are at http://127.0.0.1:8500, and DNS is at 127.0.0.1:8600.
# While server-1 is down, use 8510 and 8610 of server-2, or 8520 and 8620 of server-3.
# For a single server:
#   SERVERS=1 docker compose -f config/container/compose.yaml up --build --wait server-1

name: quorate

x-server: &server
  build:
    context: ../..
    dockerfile: config/container/Containerfile
  command:
    - agent
    - -server
    - -bootstrap-expect=${SERVERS:-3}
    - -client=0.0.0.0
    - -ui
    - -retry-join=servers
  # One name for those that run: a name that does not resolve would hold back the bootstrap.
  networks: {default: {aliases: [servers]}}
  healthcheck:
    test: [CMD, curl, -fsS, "http://127.0.0.1:8500/v1/status/ready"]
    interval: 5s
  restart: unless-stopped
  stop_grace_period: 30s

services:
  server-1:
    <<: *server
    hostname: server-1
    volumes: ["server-1:/consul/data"]
    ports: ["127.0.0.1:8500:8500", "127.0.0.1:8600:8600", "127.0.0.1:8600:8600/udp"]
  server-2:
    <<: *server
    hostname: server-2
    volumes: ["server-2:/consul/data"]
    ports: ["127.0.0.1:8510:8500", "127.0.0.1:8610:8600", "127.0.0.1:8610:8600/udp"]
  server-3:
    <<: *server
    hostname: server-3
    volumes: ["server-3:/consul/data"]
    ports: ["127.0.0.1:8520:8500", "127.0.0.1:8620:8600", "127.0.0.1:8620:8600/udp"]

volumes:
  server-1:
  server-2:
  server-3:
