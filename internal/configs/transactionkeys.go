package configs

import "github.com/millrace/millrace/replication/metadata"

// transactionKeys are the broker keys of the transaction coordinator.
var transactionKeys = []configKey{
	{name: "millrace.max.open.transactions", kind: typeInt, value: "100000", low: 1, dynamic: true, doc: "The most open transactions that a broker coordinates. Past it, new ones are rejected with POLICY_VIOLATION."},
	{name: "millrace.max.transactional.ids", kind: typeInt, value: "1000000", low: 1, dynamic: true, doc: "The most transactional ids that a broker coordinates. At the limit a new id replaces the one that has been idle longest, if that is for twice transaction.max.timeout.ms; otherwise it is rejected with POLICY_VIOLATION."},
	{name: "millrace.transaction.max.partitions", kind: typeInt, value: "20000", low: 1, high: 100_000, dynamic: true, doc: "The most partitions in one transaction. Past it, more are rejected with POLICY_VIOLATION."},
	{name: "transaction.max.timeout.ms", kind: typeInt, value: "900000", low: 1, dynamic: true, doc: "The longest transaction time-out that a producer may ask for, in milliseconds."},
	{name: "transaction.remove.expired.transaction.cleanup.interval.ms", kind: typeInt, value: "3600000", low: 1, doc: "How often the broker looks for expired transactional ids that begin with millrace-tmp-, in milliseconds. Others go within 10 seconds."},
	{name: "transaction.state.log.num.partitions", kind: typeInt, value: "16", low: 1, most: capAt(metadata.MaxPartitions), doc: "Partitions of __transaction_state."},
	{name: "transaction.state.log.replication.factor", kind: typeShort, value: "-1", low: -1, doc: "Replicas that __transaction_state is created with; -1: as offsets.topic.replication.factor, up to which millrace.rebalance.enable adds replicas later."},
	{name: "transactional.id.expiration.ms", kind: typeInt, value: "604800000", low: 1, dynamic: true, doc: "How long a transactional id without a transaction is kept, in milliseconds. One that begins with millrace-tmp- is kept for at most transaction.max.timeout.ms."},
}
