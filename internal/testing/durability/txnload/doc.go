// Package txnload puts a cluster under a load of transactions, and has checker.Transactions judge
// what its readers get. The simulator, the stories and make upgrade share it.
//
//	load := txnload.Start(config, faults) // the topics of txnload.Topics exist
//	defer load.Close()
//	// Inject faults, and call load.AwaitCommits and load.AwaitEnded whenever they are healed.
//	err := load.Drain(ctx)
//	err = load.Verify(ctx)
//	// Look at faults.Err.
//
// # The clients
//
// They are those of package rawclient. Only the filtering of aborted records is franz-go's. Half of
// the producers keep their epoch and use the versions of librdkafka; the others follow KIP-890
// part 2.
//
//	writers     write to the partitions of InputTopic and to the compacted TableTopic
//	copiers     members of a KIP-848 group, which copy InputTopic to OutputTopic and commit their
//	            offsets in the transaction; they leave, join, and work on after their removal
//	readers     follow each partition at read_committed
//	inspector   reads again from anywhere, polls last stable offsets and committed offsets, and
//	            deletes records that the others are done with
//
// Most transactions commit or abort. The others make a [Move].
//
// # What is promised to whom
//
// A commit that gets a fencing error has not happened, unless an earlier attempt of it has no
// definite response and something else may have raised the epoch since. A producer that nothing can
// have fenced, neither its timeout, nor a successor, nor a request of its own that is still in
// flight, must not get such an error at all.
//
// If a producer keeps its epoch, a delayed batch or offset commit can join its next transaction, in
// Kafka too. So such a producer raises its epoch after a request that it has no response to, as
// librdkafka does. Its delayed EndTxn is only recognized on an older connection, so it always
// retries on a new one.
package txnload
