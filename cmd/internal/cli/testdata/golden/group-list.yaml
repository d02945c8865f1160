-- exit 0 --
-- out --
groups:
  - group: golden-group
    state: Empty
    protocol: consumer
    coordinator: 1
    members: 0
    lag: 0
    lag_seconds: 0
    type: classic
    assignor: ""
    epoch: 0
-- err --
