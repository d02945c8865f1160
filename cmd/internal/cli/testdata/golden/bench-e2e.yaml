-- exit 0 --
-- out --
mode: e2e
complete: true
topic:
  name: benched
  id: ID
  partitions: #
  replicas: #
  internal: false
clients: #
rate: #
written:
  corpus: random
  size: #
  compression: none
  acks: all
  batch_size: #
  linger_ms: #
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
-- err --
