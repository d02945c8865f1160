package server

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// A partition has no leader for a moment whenever its leader stops, dies or hands over:
// the next one is there within milliseconds, or about a second where the old one fell
// silent. A client that asks in that moment, and is told so, asks again after a pause of
// its own choice, which is 100 ms in some libraries and 5 s in others. So whoever has to
// hear of a leader waits for the next one here, and is sent there at once. Where there is
// none for longer than an election takes, the answer comes without, and later ones are
// not held up again. An answer that has something else to say, an acknowledgement or records,
// is not held up at all, nor is one of metadata that other requests of its connection wait for:
// these may be writes to partitions that are well. (Clients that send them on one connection
// have short pauses.) A broker that stops makes an exception, see farewell.go.

const (
	// leaderPatience is for how long after a partition was first seen without a leader
	// answers wait for the next.
	leaderPatience = time.Second
	// leaderPoll is how often who waits looks for a leader.
	leaderPoll = 10 * time.Millisecond
	// maxVacancies bounds what is remembered of partitions without a leader. Forgotten,
	// one is waited for once more.
	maxVacancies = 100_000
)

// seat is the leadership of a partition.
type seat struct {
	topic  segment.TopicID
	number int32
}

// vacancy is a seat without a leader.
type vacancy struct {
	since time.Time    // when it was first seen
	last  segment.Term // of the last leader that was known then
}

// vacancies are the seats that have been seen to be vacant.
type vacancies struct {
	mu    sync.Mutex
	seats map[seat]vacancy
}

// left is for how much longer a seat is worth waiting for; 0 if it is taken. last is the term
// of the last leader that is known of: if that is later than it was, there was a leader in
// between, though nobody may have asked then, and this is another vacancy.
func (v *vacancies) left(s seat, taken bool, last segment.Term, now time.Time) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	if taken {
		delete(v.seats, s)
		return 0
	}
	known, ok := v.seats[s]
	if !ok || last > known.last {
		if v.seats == nil || len(v.seats) >= maxVacancies {
			v.seats = map[seat]vacancy{}
		}
		known = vacancy{now, last}
		v.seats[s] = known
	}
	return max(0, leaderPatience-now.Sub(known.since))
}

// patience is for how much longer a seat is worth waiting for, of which this broker has lost
// the term lost; 0 for none.
func (n *node) patience(s seat, lost segment.Term) time.Duration {
	l, known := n.cluster.Leader(s.topic, s.number)
	return n.vacancies.left(s, known && n.taken(s, l, lost), l.Term, time.Now())
}

// taken reports whether there is a leader that clients can be sent to. This broker is none
// in a term that it has lost, which others may have heard of sooner than its own table.
func (n *node) taken(s seat, l replication.LeaderInfo, lost segment.Term) bool {
	switch l.Node {
	case replication.NoLeader:
		return false
	case n.cluster.Node():
		p, ok := n.cluster.Partition(s.topic, s.number)
		return ok && l.Term > lost && p.Leadership().Ready
	}
	return n.serves(l.Node)
}

// serves reports whether a client that is sent to a broker will be answered there.
func (n *node) serves(id metadata.NodeID) bool { return n.alive(id) && !n.cluster.Missed(id) }

// awaitSuccessors waits until each of the seats is taken, or not worth waiting for any more,
// or the time is over that the client gives, and reports whether it had to. The terms are
// those that this broker has lost there; 0 for none. It also waits in a broker that stops,
// whose clients are on their way to others. pressed, unless it is nil, ends the waiting when it
// is true.
//
// When a broker dies, thousands of partitions get their leaders one after the other while many
// clients wait. So who waits looks at one seat at a time, and at its own pace.
func (n *node) awaitSuccessors(ctx context.Context, seats map[seat]segment.Term, atMost time.Duration, pressed func() bool) (waited bool) {
	// First at all of them: each is vacant from now on, not from when its turn has come.
	maps.DeleteFunc(seats, func(s seat, lost segment.Term) bool { return n.patience(s, lost) == 0 })
	if len(seats) == 0 || atMost <= 0 {
		return false
	}
	// A seat that is taken and lost again and again would be waited for without an end.
	ctx, cancel := context.WithTimeout(ctx, min(atMost, leaderPatience))
	defer cancel()
	tick := time.NewTicker(leaderPoll)
	defer tick.Stop()
	for s, lost := range seats {
		for n.patience(s, lost) > 0 && (pressed == nil || !pressed()) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return true
			}
		}
	}
	return true
}
