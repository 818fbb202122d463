# Three servers on one machine, with TLS and access control. The API and the web UI are at https://localhost:8501, and DNS
# is at localhost:8600.
#
#   docker build -f deploy/Dockerfile -t quorate .
#   docker compose -f deploy/compose.secure.yaml up --detach --wait
#   docker compose -f deploy/compose.secure.yaml exec server1 quorate status
name: quorate-secure

x-container: &container
  image: quorate
  # An image of that name in a registry is not ours.
  pull_policy: never
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# A flag, because some versions of Compose cannot copy `configs` into a container whose user is not root.
x-settings: &settings |
  -hcl=
  data_dir    = "/var/lib/quorate"
  client_addr = "0.0.0.0"
  # Whoever reaches DNS can look up every node and service. Its port is published only on loopback.
  addresses { dns = "0.0.0.0" }
  # After `down` and `up`, all servers can have new addresses.
  retry_join = ["server1", "server2", "server3"]
  backup { dir = "/var/backups/quorate" }

x-server: &server
  <<: *container
  command: [agent, *settings, -join-token-file=/run/secrets/server-token]
  depends_on:
    prepare: {condition: service_completed_successfully}
  # Commands inside a container have all permissions.
  environment:
    CONSUL_HTTP_TOKEN_FILE: /run/secrets/admin-token
  # A read that needs the leader and a majority.
  healthcheck:
    test: [CMD, quorate, catalog, services]
    interval: 5s
    timeout: 10s
    start_period: 2m
  restart: unless-stopped
  stop_grace_period: 30s

services:
  # Writes the CA, the join tokens and the administrator's token. A later run keeps them. The volume is mounted where the
  # image has a directory of its user, so that it gets that owner.
  prepare:
    <<: *container
    command: [join-token, prepare, -address=server1, -address=server2, -address=server3, /var/lib/quorate]
    volumes: ["secrets:/var/lib/quorate"]
    network_mode: none
  server1:
    <<: *server
    hostname: server1
    command: [agent, *settings, -init-file=/run/secrets/init-file]
    volumes: ["data1:/var/lib/quorate", "backups:/var/backups/quorate", "secrets:/run/secrets"]
    ports: ["127.0.0.1:8501:8501", "127.0.0.1:8600:8600/tcp", "127.0.0.1:8600:8600/udp"]
  server2:
    <<: *server
    hostname: server2
    volumes: ["data2:/var/lib/quorate", "backups:/var/backups/quorate", "secrets:/run/secrets"]
  server3:
    <<: *server
    hostname: server3
    volumes: ["data3:/var/lib/quorate", "backups:/var/backups/quorate", "secrets:/run/secrets"]

volumes:
  data1:
  data2:
  data3:
  backups:
  secrets:
