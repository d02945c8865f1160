-- exit 0 --
-- out --
dry_run: true
partitions:
  - topic: golden-text
    partition: 0
    from:
      - 1
    to:
      - 2
      - 1
  - topic: golden-text
    partition: 1
    from:
      - 1
    to:
      - 2
      - 1
-- err --
