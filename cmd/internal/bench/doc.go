// Package bench puts load on any broker that speaks the Kafka protocol, and measures it. It is what
// `millrace bench` runs; it neither creates nor deletes anything.
//
//	run.go       what all measurements share: clients, progress, the end of patience
//	produce.go   Produce and EndToEnd; schedule.go says when each record is due
//	consume.go   Consume
//	transactions.go  Transactions
//	corpus.go    the values of records; orders.go makes the default ones
//	result.go    counts and percentiles; timeline.go has them over time
//
// # Coordinated omission
//
// A load generator that waits for the broker sends least when the broker is slowest, and a stall of
// a second shows as one slow record among thousands. So with a rate each record has a time at which
// it is due, fixed before the start, and its latency counts from then, however late it could be
// sent. Records that never got their turn count with the time that they had waited by the end.
// How late records were sent is reported too, since that also holds the generator's own timer.
//
// Without a rate there is no such time: latency then is mostly the wait in the client's buffer.
package bench
