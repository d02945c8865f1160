-- exit 1 --
-- out --
broker: 1
dry_run: true
leaders: 25
safe_to_stop: false
metadata_quorum: false
no_quorum:
  - topic: __consumer_offsets
    partition: 0
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 1
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 2
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 3
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 4
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 5
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 6
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 7
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 8
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 9
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 10
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 11
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 12
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 13
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 14
    replicas:
      - 1
    isr:
      - 1
  - topic: __consumer_offsets
    partition: 15
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-json
    partition: 0
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-json
    partition: 1
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-json
    partition: 2
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-text
    partition: 0
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-text
    partition: 1
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-yaml
    partition: 0
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-yaml
    partition: 1
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-yaml
    partition: 2
    replicas:
      - 1
    isr:
      - 1
  - topic: golden-yaml
    partition: 3
    replicas:
      - 1
    isr:
      - 1
-- err --
