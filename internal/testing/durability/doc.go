// Package durability puts a cluster under load and checks what it did with the records. It serves
// the stories, the simulator, and this package's own tests, which cut the power under whole brokers.
//
//	faults := durability.NewFaults()
//	load := durability.NewLoad(target, durability.NewLedger(run, faults), faults)
//	defer load.Close()
//	crowd, err := load.Crowd("group", 4)
//	// Inject faults, and call load.MustResume after each.
//	load.StopProducers()
//	ends, err := load.Ends(ctx)
//	load.WaitRead(ctx, ends, crowd.Readers, crowd.Group)
//	// Stop the brokers, call load.Ledger().CheckFolders, and then faults.Err.
//
// # The load
//
// Every record holds an [Event]: its producer, its partition and a sequence number that counts from
// 0 for each such pair, so that the [Ledger] can store its outcome in 8 bytes.
//
//	Producer   idempotent, acks=all, through franz-go; retries until it gets a response
//	Plain      one batch at a time, sent once, so that a definite error can be checked
//	           against the log; some of its batches must be rejected
//	Reader     every partition from the start or from the end, without a group
//	Group      members of a consumer group, which commit
//	Watch      polls log ends and committed offsets
//
// # The oracle
//
// These properties must hold. Their marks are those of docs/internals/fault-tests.md.
//
//	NL  an acknowledged record is at its offset, on every replica
//	OI  an offset has one value: on all replicas, and in every read
//	NP  a record whose produce got a definite error is nowhere
//	MN  log ends and committed offsets never go back; readers never skip
//	ND  no record of an idempotent producer is duplicated, and each producer's
//	    records of a partition are in the order in which it sent them
//	LV  writes resume within 5 s of a majority being ready
//	TX  transactions are atomic, isolated and fenced, and end; package txnload has their load
//	QU  a share group gives a record to one worker at a time, until it is done; see queueload
//	AR  the archive has what consumers read; see archivecheck
//	KY  conditional appends and reads by key are linearizable; see keyedload
//	SC  a scheduled record arrives once and never early, and a canceled one never
//	PR  a projection's table is the fold of its source's committed records; see package stories
//	ER  an erasure removes the chosen records from all files, and no others; see packages simulation and stories
//
// [Ledger.Check] reads a replica's segment files directly, so that it also sees what no consumer
// receives. [Faults] collects the violations.
package durability
