package cleanup

import (
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// topicKind says in which queue a log waits for compaction. Internal topics have their own, because
// a coordinator replays its whole partition before it serves, and a user's log may take hours.
type topicKind int

const (
	internalTopic topicKind = iota
	userTopic
	topicKinds
)

// internalMapShare is the number by which the memory for keys is divided for internal topics.
const internalMapShare = 8

func kindOf(topic *metadata.Topic) topicKind {
	if topic.HoldsState() {
		return internalTopic
	}
	return userTopic
}

// allowance is what the compactions of one kind of topic may use.
type allowance struct {
	threads int
	// bytes is the memory for keys of all of them, and bytesEach that of one.
	bytes, bytesEach int64
}

// allowanceOf divides the threads and the memory for keys.
func allowanceOf(s policies.Cleaner, kind topicKind) allowance {
	internal := s.MapBytes / internalMapShare
	if kind == internalTopic {
		return allowance{threads: 1, bytes: internal, bytesEach: internal}
	}

	rest := s.MapBytes - internal
	return allowance{threads: s.Threads, bytes: rest, bytesEach: rest / int64(s.Threads)}
}

// compactionQueue gives replicas their turns in the order of their arrival. A replica is waiting,
// running or neither, so its log is never compacted twice at a time. The zero value is empty.
type compactionQueue struct {
	order   []*replica.Replica                  // of those that wait
	waiting map[*replica.Replica]log.Compaction // with the newest policy
	running map[*replica.Replica]int64          // with the bytes for keys
}

// add lets a replica wait, unless it is running. One that waits already keeps its place.
func (q *compactionQueue) add(p *replica.Replica, policy log.Compaction) {
	if q.waiting == nil {
		q.waiting = map[*replica.Replica]log.Compaction{}
		q.running = map[*replica.Replica]int64{}
	}

	if _, runs := q.running[p]; runs {
		return
	}
	if _, waits := q.waiting[p]; !waits {
		q.order = append(q.order, p)
	}
	q.waiting[p] = policy
}

// canStart reports whether a replica waits, and a thread and its memory are free. Only after a
// change of the settings can the memory be taken while a thread is free.
func (q *compactionQueue) canStart(allowed allowance) bool {
	used := int64(0)
	for _, bytes := range q.running {
		used += bytes
	}
	return len(q.order) > 0 && len(q.running) < allowed.threads && used+allowed.bytesEach <= allowed.bytes
}

// start counts the replica that has waited longest as running, and returns it with its policy.
func (q *compactionQueue) start(mapBytes int64) (*replica.Replica, log.Compaction) {
	p := q.order[0]
	q.order[0] = nil // the array must not keep a closed replica in memory
	q.order = q.order[1:]

	policy := q.waiting[p]
	delete(q.waiting, p)
	q.running[p] = mapBytes
	return p, policy
}

// finish counts a replica as running no more.
func (q *compactionQueue) finish(p *replica.Replica) { delete(q.running, p) }
