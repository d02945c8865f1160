// Package queueload puts a cluster under the load of a share group, and has checker.Queue judge
// what its workers get. The simulator and the stories share it.
//
//	load, err := queueload.Start(ctx, config, faults) // the topics of queueload.Topics exist
//	defer load.Close()
//	// Inject faults, and call load.AwaitAccepts whenever they are healed.
//	err = load.Drain(ctx)
//	// Look at faults.Err.
//
// Each partition has a producer, which sends each batch once, and three workers. They accept,
// release and reject, in a request of its own or with the next fetch. They renew their locks, stall
// beyond them, close their sessions and disconnect. Some records fail at every worker, and so run
// out of deliveries. The group has a backoff and a dead-letter topic. The first partition is
// trimmed under its workers; the other is not, since a trim excuses a lost record.
//
// With Config.Redrive each partition also has an operator, who reads the dead letters and redrives
// most of their records, once. Those must be delivered again, and no other.
//
// # When a worker holds a record
//
// A lock may end without its worker knowing, so the history gets only the time that is certain. It
// begins with the response, and ends when the worker sends the last request that finds its session
// alive. It ends earlier if the lock could time out, counted from the sending of the fetch or of a
// confirmed renewal. So a slow machine shortens the holds, and causes no violation.
//
// A response does not name the leader's term. A worker asks for that before and after, on the same
// connection, and reports no hold unless both agree.
package queueload
