-- exit 0 --
-- out --
group: golden-group
state: Empty
protocol: consumer
assignor: ""
coordinator: 1
lag: 0
lag_seconds: 0
members: []
offsets:
  - topic: golden-text
    partition: 1
    committed: 4
    log_start_offset: 0
    log_end_offset: 4
    lag: 0
    lag_seconds: 0
    member: ""
type: classic
epoch: 0
assignment_epoch: 0
-- err --
