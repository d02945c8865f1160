-- exit 0 --
-- out --
name: golden-yaml
id: IDENTITY
partitions: 4
replicas: 1
internal: false
created: true
topics:
  - name: golden-yaml
    id: IDENTITY
    partitions: 4
    replicas: 1
    internal: false
    created: true
-- err --
