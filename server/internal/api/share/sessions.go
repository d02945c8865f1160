package share

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharepartition"
)

const (
	// The session epochs that have a meaning of their own.
	openEpoch, closeEpoch = 0, -1
	// maxSessionPartitions bounds the partitions of one session or request.
	maxSessionPartitions = 10_000
	// maxUnknown is by how many a session's partitions may outnumber the cluster's. Its client may know
	// topics that this broker does not know yet, or no longer.
	maxUnknown = 1000
	// maxPerConnection keeps one connection from taking all sessions. Clients open one on each.
	maxPerConnection = 16
)

var errTooManyPartitions = apierror.New(kerr.InvalidRequest, fmt.Sprintf("a worker can read %d partitions of one broker, which must exist", maxSessionPartitions))

type member struct{ group, id string }

// sessions holds the share sessions of a broker. As in Kafka, one ends with the connection that opened it,
// and its locks end with it.
type sessions struct {
	limit func() int
	leave func(member, sharegroup.Partition)

	mu           sync.Mutex // also guards the fields of each session
	all          map[member]*session
	byConnection map[context.Context]int
}

type session struct {
	epoch int32 // of the next request
	// partitions is false for those that it no longer fetches, where it may still have locks.
	partitions map[sharegroup.Partition]bool
	unwatch    func() bool // detaches it from its connection
	connection context.Context

	// ending is closed first. Then its fetches return what they have not sent, its locks end, and ended is
	// closed. Until then the member cannot open another, whose locks would end too.
	ending, ended chan struct{}
	fetches       sync.WaitGroup
	// last is where it most recently got the last delivery of a record.
	last atomic.Pointer[sharepartition.Partition]
}

func (s *session) over() bool {
	select {
	case <-s.ending:
		return true
	default:
		return false
	}
}

// Sessions returns the number of share sessions.
func (h *Handler) Sessions() int {
	h.sessions.mu.Lock()
	defer h.sessions.mu.Unlock()
	return len(h.sessions.all)
}

// open begins a session, which takes over the locks of the member's last one. connection ends it.
func (t *sessions) open(connection context.Context, m member) (*session, *apierror.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for last := t.all[m]; last != nil && last.over(); last = t.all[m] {
		t.mu.Unlock()
		<-last.ended
		t.mu.Lock()
	}
	if t.byConnection[connection] >= maxPerConnection {
		return nil, apierror.New(kerr.ShareSessionLimitReached, fmt.Sprintf("one connection can have %d share sessions", maxPerConnection))
	}
	s := &session{epoch: openEpoch + 1, partitions: map[sharegroup.Partition]bool{}, connection: connection, ending: make(chan struct{}), ended: make(chan struct{})}
	if last := t.all[m]; last != nil {
		t.end(last)
		for p := range last.partitions {
			s.partitions[p] = false
		}
	} else if len(t.all) >= t.limit() {
		return nil, apierror.New(kerr.ShareSessionLimitReached, fmt.Sprintf("this broker has %d share sessions; raise group.share.max.share.sessions", len(t.all)))
	}
	t.byConnection[connection]++
	t.all[m], s.unwatch = s, context.AfterFunc(connection, func() { t.close(m, s) })
	return s, nil
}

// advance checks the epoch of a request that continues or closes a session.
func (t *sessions) advance(m member, epoch int32) (*session, *apierror.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch s := t.all[m]; {
	case epoch == openEpoch:
		return nil, apierror.New(kerr.InvalidShareSessionEpoch, "only ShareFetch opens a share session")
	case s == nil || s.over():
		return nil, apierror.New(kerr.ShareSessionNotFound, "the member has no share session at this broker; open one with epoch 0")
	case epoch != s.epoch && epoch != closeEpoch:
		return nil, apierror.New(kerr.InvalidShareSessionEpoch, fmt.Sprintf("the request has epoch %d, and the share session expects %d", epoch, s.epoch))
	default:
		s.epoch = max(s.epoch+1, 1)
		return s, nil
	}
}

// update adds and forgets partitions. It returns those to fetch, with true for each that is new.
func (t *sessions) update(s *session, named []*part, forgotten []kmsg.ShareFetchRequestForgottenTopicsData, view *metadata.View) (map[sharegroup.Partition]bool, *apierror.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fetched, limit := map[sharegroup.Partition]bool{}, maxUnknown
	if len(s.partitions)+len(named) > limit {
		for topic := range view.Topics() {
			limit = min(limit+len(topic.Partitions), maxSessionPartitions)
		}
	}
	for p, active := range s.partitions {
		if active {
			fetched[p] = false
		}
	}
	if len(s.partitions)+len(named) > 2*limit { // their locks are left to time out
		maps.DeleteFunc(s.partitions, func(_ sharegroup.Partition, active bool) bool { return !active })
	}
	for _, p := range named {
		if fetched[p.id] = !s.partitions[p.id]; len(fetched) > limit {
			return nil, errTooManyPartitions
		}
		s.partitions[p.id] = true
	}
	for _, topic := range forgotten {
		for _, number := range topic.Partitions {
			if p := (sharegroup.Partition{Topic: topic.TopicID, Number: number}); s.partitions[p] {
				s.partitions[p] = false
				delete(fetched, p)
			}
		}
	}
	return fetched, nil
}

// beginFetch reports false if a session is over. Otherwise the caller must call fetches.Done.
func (t *sessions) beginFetch(s *session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !s.over() {
		s.fetches.Add(1)
	}
	return !s.over()
}

// end needs the lock.
func (t *sessions) end(s *session) {
	s.unwatch()
	close(s.ending)
	if t.byConnection[s.connection]--; t.byConnection[s.connection] == 0 {
		delete(t.byConnection, s.connection)
	}
}

func (t *sessions) close(m member, s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.over() {
		return
	}
	t.end(s)
	partitions := slices.Collect(maps.Keys(s.partitions))
	t.mu.Unlock()
	s.fetches.Wait()
	for _, p := range partitions {
		t.leave(m, p)
	}
	t.mu.Lock()
	delete(t.all, m)
	close(s.ended)
}
