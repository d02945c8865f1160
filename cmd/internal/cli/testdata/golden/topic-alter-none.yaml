-- exit 0 --
-- out --
dry_run: true
partitions: []
changes: []
-- err --
