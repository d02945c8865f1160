# Made by "millrace generate compose". Clients bootstrap from [[.Bootstrap]].
# Millrace has no TLS or authentication: let only trusted programs reach it.

x-broker: &broker
  image: [[quote .Image]]
  read_only: true
  restart: unless-stopped
  # On SIGTERM a broker transfers its leaderships, finishes requests in flight and syncs its logs.
  stop_grace_period: 60s
  environment:
    MILLRACE_JOIN: [[.Join]]

services:
[[- range .Services]]
  [[.Name]]:
    <<: *broker
    command: server --node-id [[.ID]] --rpc-advertise [[.Name]]:33145 --advertise [[.Advertise]]
    [[- if $.Publish]]
    ports: ["[[.Advertise]]:9092"]
    [[- end]]
    volumes: ["[[.Name]]:/var/lib/millrace"]
[[- end]]

volumes:
[[- range .Services]]
  [[.Name]]:
[[- end]]
