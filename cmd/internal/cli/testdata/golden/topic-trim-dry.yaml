-- exit 0 --
-- out --
topic: golden-text
dry_run: true
partitions:
  - partition: 1
    log_start_offset: 0
    to: 1
    records: 1
-- err --
