-- exit 0 --
-- out --
mode: e2e
complete: true
command: millrace bench e2e benched --append --corpus random -n #
started: ...
setup:
  program: ...
  cores: #
  software: ...
  brokers: #
topic:
  name: benched
  id: ID
  partitions: #
  replicas: #
  internal: false
clients: #
consumers: #
rate: #
written:
  corpus: random
  size: #
  compression: none
  acks: all
  batch_size: #
  linger_ms: #
  partitioner: sticky
records: #
bytes: #
seconds: #
records_per_second: #
bytes_per_second: #
compression_ratio: #
unsent: #
unfinished: #
latency_ms:
  acknowledge:
    count: #
    mean: #
    p50: #
    p90: #
    p99: #
    p999: #
    max: #
  end_to_end:
    count: #
    mean: #
    p50: #
    p90: #
    p99: #
    p999: #
    max: #
  send_delay:
    count: #
    mean: #
    p50: #
    p90: #
    p99: #
    p999: #
    max: #
timeline: ...
-- err --
