// Package coordinator runs state machines over the partitions of an internal topic, as Kafka's
// group and transaction coordinators need it. It knows nothing of what the records mean.
//
// A [Runtime] keeps one [Shard] for each partition that this broker leads, and one [StateMachine]
// for each shard. It loads the machine from the log, appends its writes in order, and runs its
// timers. A [TopicStore] connects it to the replicated log.
//
//	store := coordinator.NewTopicStore(cluster, topic)
//	rt := coordinator.New(coordinator.Config{Store: store, Partitions: store.Partitions, ...},
//		func(s *coordinator.Shard) *table { return &table{Shard: s} })
//	defer rt.Close()
//	go store.Follow(rt, changed, stop)
//
//	// In a request handler:
//	t, code := rt.Lock(key)
//	if code != 0 {
//		return code
//	}
//	result := make(chan error, 1)
//	t.Enqueue(&coordinator.Write{Size: size, Records: build, Done: func(err error) {
//		if err == nil {
//			t.values[key] = value // durable, so visible from now on
//		}
//		result <- err
//	}})
//	t.Unlock()
//
// # What the caller must do
//
//   - Touch a state machine only under its shard's lock. The runtime holds that lock whenever it
//     calls the machine: in its methods, in Write.Done and in timers. None of them may block, or
//     call the Runtime, whose lock comes before a shard's.
//   - Check [Shard.QueueFull] and the size of a write before [Shard.Enqueue].
//   - Confirm leadership ([TopicStore.Confirm]) before responding from memory without a write, if
//     a stale response would do harm. A deposed leader does not know at once that it is deposed.
//
// # The order of writes
//
// A request that changes durable state queues its records under the shard's lock and waits. The
// shard's goroutine appends what has gathered as one batch, one batch at a time, and then calls
// each write's Done in the order of the queue. So writes become visible in the order of the log,
// and only once they are durable on a majority. No lock is held while the log is read or written.
//
// A write with a [Transaction] is a batch of its own, because a batch has one producer. Such writes
// that follow each other in the queue are in flight together.
//
// A machine may instead change its state when it queues a write, and mark the write as Applied. It
// must then hold back every response that shows that state until [Shard.AfterDurable]. If the log
// rejects such a write, the shard drops the state and loads again.
//
// # Unknown outcomes
//
// An append may end without saying whether the batch is in the log, or will be. Neither success
// nor failure would be a true response, and a later reader of the log could contradict the state in
// memory, with the batch or without it. There are two ways out: keep the batch pending until a
// later append of the same term is confirmed, or read the log again. The runtime takes the second,
// because it needs no code of its own:
//
//  1. In one step the shard fails all queued writes, has the machine drop its state, and goes back
//     to loading. Requests get COORDINATOR_LOAD_IN_PROGRESS.
//  2. It appends a barrier, a record that changes nothing, until that is confirmed in its own term.
//     Proposals reach the log in the order in which they are made, so the unknown batch is then
//     either before the barrier or will never be in the log.
//  3. It loads the log as after an election, including the batch if it is there.
//
// Between 1 and 3 no request reads the state, so nothing that a client has seen goes back. This is
// a change of coordinator from a broker to itself, and is tested as one. While the log rejects the
// term (ErrNotCoordinator), requests get NOT_COORDINATOR and step 2 is retried. That ends when the
// caller calls Resign or Lead, or when the log accepts the barrier after all, as it does after a
// leadership transfer that failed.
package coordinator
