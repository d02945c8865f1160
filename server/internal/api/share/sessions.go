package share

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/apierror"
	"github.com/millrace/millrace/server/internal/sharegroup"
)

const (
	// The session epochs that have a meaning of their own.
	openEpoch, closeEpoch = 0, -1
	// maxSessionPartitions bounds the partitions of one session or request.
	maxSessionPartitions = 10_000
)

var errTooManyPartitions = apierror.New(kerr.InvalidRequest, fmt.Sprintf("a worker can read %d partitions of one broker", maxSessionPartitions))

type member struct{ group, id string }

// sessions holds the share sessions of a broker. As in Kafka, one ends with the connection that opened it,
// and its locks end with it.
type sessions struct {
	limit int
	leave func(member, sharegroup.Partition)

	mu  sync.Mutex // also guards the fields of each session
	all map[member]*session
}

type session struct {
	epoch int32 // of the next request
	// partitions is false for those that it no longer fetches, where it may still have locks.
	partitions map[sharegroup.Partition]bool
	unwatch    func() bool // detaches it from its connection
}

// open begins a session, which takes over the locks of the member's last one. connection ends it.
func (t *sessions) open(connection context.Context, m member) (*session, *apierror.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := &session{epoch: openEpoch + 1, partitions: map[sharegroup.Partition]bool{}}
	if last := t.all[m]; last != nil {
		last.unwatch()
		for p := range last.partitions {
			s.partitions[p] = false
		}
	} else if len(t.all) >= t.limit {
		return nil, apierror.New(kerr.ShareSessionLimitReached, fmt.Sprintf("this broker has %d share sessions; raise group.share.max.share.sessions", len(t.all)))
	}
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
	case s == nil:
		return nil, apierror.New(kerr.ShareSessionNotFound, "the member has no share session at this broker; open one with epoch 0")
	case epoch != s.epoch && epoch != closeEpoch:
		return nil, apierror.New(kerr.InvalidShareSessionEpoch, fmt.Sprintf("the request has epoch %d, and the share session expects %d", epoch, s.epoch))
	default:
		s.epoch = max(s.epoch+1, 1)
		return s, nil
	}
}

// update adds and forgets partitions. It returns those to fetch, with true for each that is new.
func (t *sessions) update(s *session, named []*part, forgotten []kmsg.ShareFetchRequestForgottenTopicsData) (map[sharegroup.Partition]bool, *apierror.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fetched := map[sharegroup.Partition]bool{}
	for p, active := range s.partitions {
		if active {
			fetched[p] = false
		}
	}
	if len(s.partitions)+len(named) > 2*maxSessionPartitions { // their locks are left to time out
		maps.DeleteFunc(s.partitions, func(_ sharegroup.Partition, active bool) bool { return !active })
	}
	for _, p := range named {
		if fetched[p.id] = !s.partitions[p.id]; len(fetched) > maxSessionPartitions {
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

// current reports whether a session was neither closed nor replaced.
func (t *sessions) current(m member, s *session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all[m] == s
}

func (t *sessions) close(m member, s *session) {
	t.mu.Lock()
	var partitions []sharegroup.Partition
	if t.all[m] == s {
		s.unwatch()
		delete(t.all, m)
		partitions = slices.Collect(maps.Keys(s.partitions))
	}
	t.mu.Unlock()
	for _, p := range partitions {
		t.leave(m, p)
	}
}
