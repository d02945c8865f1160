# Made by "millrace generate compose". Clients bootstrap from [[.Bootstrap]].
[[- if .Both]]
# Those in containers of this file bootstrap from m1:9092.
[[- end]]
# It sets up no TLS or login: let only trusted programs reach it.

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
    [[- if $.Both]]
    command: >-
      server --node-id [[.ID]] --rpc-advertise [[.Name]]:33145
      -c listeners=IN://:9092,OUT://:19092
      -c advertised.listeners=IN://[[.Name]]:9092,OUT://[[.Advertise]]
    ports: ["[[.Advertise]]:19092"]
    [[- else]]
    command: server --node-id [[.ID]] --rpc-advertise [[.Name]]:33145 --advertise [[.Advertise]]
    [[- if $.Publish]]
    ports: ["[[.Advertise]]:9092"]
    [[- end]]
    [[- end]]
    volumes: ["[[.Name]]:/var/lib/millrace"]
[[- end]]

volumes:
[[- range .Services]]
  [[.Name]]:
[[- end]]
