// Package transactions is the transaction coordinator. It keeps the state of each transactional id
// in __transaction_state, in Kafka's records, and has the markers of each transaction written.
//
//	c := transactions.New(transactions.Config{Store: store, Partitions: store.Partitions, ...})
//	defer c.Close()
//	go store.Follow(c, changed, stop)
//	response := c.EndTxn(ctx, request, connection)
//
// # States
//
//	Empty ──add──► Ongoing ──commit──► PrepareCommit ──markers applied──► CompleteCommit
//	                  └──abort, time-out, fencing──► PrepareAbort ──────► CompleteAbort
//
// From either Complete state an add leads to Ongoing, and InitProducerId to Empty.
//
// # Rules
//
//   - A request changes the state in memory and queues its record. Nobody hears of a state before
//     its record is durable, and any failed write makes the runtime load the partition again.
//   - A response that no write of its own backs needs a majority's confirmation. A deposed
//     coordinator would otherwise fence a healthy producer, or verify a batch for an ended
//     transaction.
//   - A durable Prepare decides the transaction. No marker is sent before it, and no record of that
//     id is queued after it until all markers are applied: compaction would drop the Prepare.
//   - Requests that arrive meanwhile are held, and judged in order once the markers are applied.
//     Their adds become one record, in the same batch as the Complete.
//
// docs/internals/transactions.md describes the partitions' side.
package transactions
