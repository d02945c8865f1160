package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// Whoever finds a replica's files damaged (a fetch, replication, seeding, compaction, the start,
// the scrubber) tells the node's one healer, which tries, in this order
// (docs/internals/repair.md#corrupt-files):
//
//  1. To heal it in place, with frames from the other replicas (log.Log.Heal, log.Unopened). What
//     it gets back is what it had, so it stays the voter it was. Until then it takes part as
//     ever: it knows the terms of its entries, and only reads of the damaged range fail.
//  2. To have another replica lead, if that takes long. Only one that knows of no damage of its
//     own is asked to, and who is asked for frames that it has lost too knows from then on: so
//     leadership does not go round.
//  3. To have it replaced as a lost one is (lost.go). That takes its sound frames out of reach as
//     well, so first the leader reads its whole log and vouches for it (vouch.go).
//
// Where none of these works, nothing is changed, and they are tried again.

const (
	// healRetry is the pause after an attempt that left something; it doubles up to healRetryMost.
	healRetry     = 100 * time.Millisecond
	healRetryMost = 10 * time.Second
	// healPromptly is how long a damaged replica goes on leading.
	healPromptly = time.Second
	// healPatience is how long a replica that runs waits for sound copies before it is replaced.
	healPatience = 30 * time.Second
)

// Healing counts what a node has found and done since it started.
type Healing struct {
	// Found is how often a file was found damaged.
	Found int64
	// DamagedBytes is the size of the frames that were found damaged.
	DamagedBytes int64
	// FetchedBytes is the size of those that came from other replicas in their place.
	FetchedBytes int64
	// UnhealedRanges is how many runs of frames are damaged now. A replica with other damage,
	// or one that cannot be opened, counts as one.
	UnhealedRanges int64
	// Replaced is how many replicas were given up.
	Replaced int64
	// ScrubbedBytes is how much was read only to check it.
	ScrubbedBytes int64
}

// healer has the replicas that are not known to be sound.
type healer struct {
	host        *Host
	wake, alarm chan struct{} // for run and for relieve

	found, damaged, fetched, replaced, scrubbed atomic.Int64

	mu       sync.Mutex // a leaf
	patients map[transport.GroupID]*patient
}

// patient is one of them.
type patient struct {
	since     time.Time
	news      atomic.Bool              // another file is suspected
	confirmed atomic.Bool              // something was found
	lasting   atomic.Pointer[Unhealed] // nil until healing is overdue

	// These are run's alone.
	next       time.Time
	pause      time.Duration
	unopened   *log.Unopened
	unopenedBy *log.CorruptionError
}

func newHealer(h *Host) *healer {
	return &healer{host: h, wake: make(chan struct{}, 1), alarm: make(chan struct{}, 1), patients: map[transport.GroupID]*patient{}}
}

// Healing is the numbers of this moment.
func (h *Host) Healing() Healing {
	r := h.healer
	n := Healing{Found: r.found.Load(), DamagedBytes: r.damaged.Load(), FetchedBytes: r.fetched.Load(),
		Replaced: r.replaced.Load(), ScrubbedBytes: r.scrubbed.Load()}
	for group, c := range r.all() {
		ranges := 1
		if p, runs := h.Partition(group.Topic, group.Partition); runs {
			ranges = max(1, p.Log().Health().Ranges)
		}
		if c.confirmed.Load() {
			n.UnhealedRanges += int64(ranges)
		}
	}
	return n
}

// Unhealed is a damaged replica that could not be healed at once.
type Unhealed struct {
	// Topic is the name of its topic.
	Topic string `json:"topic"`
	// Partition is its number there.
	Partition int32 `json:"partition"`
	// Detail is why the last attempt failed, a line for people.
	Detail string `json:"detail"`
}

// Unhealed are those of this moment, in the order of their groups. It does not wait for the disk.
func (h *Host) Unhealed() (all []Unhealed) {
	patients := h.healer.all()
	for _, group := range slices.SortedFunc(maps.Keys(patients), compareGroups) {
		if u := patients[group].lasting.Load(); u != nil {
			all = append(all, *u)
		}
	}
	return all
}

// admit has a replica looked at. It does not wait.
func (r *healer) admit(replica log.Identity) {
	group := transport.GroupID{Topic: replica.TopicID, Partition: replica.Partition}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.patients[group] == nil {
		r.patients[group] = &patient{since: time.Now()}
	}
	r.patients[group].news.Store(true)
	syncutil.Signal(r.wake)
	syncutil.Signal(r.alarm)
}

func (r *healer) all() map[transport.GroupID]*patient {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.patients)
}

// await returns when woken, or after a while if there are patients; false when the host stops.
func (r *healer) await(woken <-chan struct{}, while time.Duration) bool {
	var again <-chan time.Time
	if len(r.all()) > 0 {
		again = time.After(while)
	}
	select {
	case <-r.host.stop:
		return false
	case <-woken:
	case <-again:
	}
	return true
}

// run treats one replica after the other: they share a disk.
func (r *healer) run() {
	for r.await(r.wake, healRetry) {
		for group, c := range r.all() {
			if !c.news.Swap(false) && time.Now().Before(c.next) {
				continue
			}
			over := r.treat(group, c)
			c.pause = min(max(2*c.pause, healRetry), healRetryMost)
			c.next = time.Now().Add(c.pause)
			r.mu.Lock()
			if over && !c.news.Load() {
				delete(r.patients, group)
			}
			r.mu.Unlock()
		}
	}
}

// treat makes one attempt, and reports whether no other is needed.
func (r *healer) treat(group transport.GroupID, c *patient) (over bool) {
	h := r.host
	a, assigned := h.assignmentOf(group)
	if !assigned || h.context.Err() != nil {
		return true
	}
	p, runs := h.Partition(group.Topic, group.Partition)
	if !runs {
		return r.treatUnopened(a, c)
	}
	if diskerr.Corruption(p.Failed()) != nil { // it says nothing any more as it is
		r.giveUp(p)
		return true
	}
	heal := func() error { return r.outcome(a, c, p.Log().Heal(h.context, r.help(a, c))) }
	err := heal()
	if errors.Is(err, log.ErrNoCopy) && time.Since(c.since) > healPromptly {
		p.StepAsideIfCorrupt(err, healPromptly)
	}
	// Once more: whoever vouches may have come back, or been healed, just now.
	if errors.Is(err, log.ErrNoCopy) && time.Since(c.since) > healPatience && h.leaderVouches(h.context, group, replica.VerifySpare) {
		if errors.Is(heal(), log.ErrNoCopy) {
			r.giveUp(p)
		}
	}
	return p.Log().Health().Files == 0
}

// treatUnopened is treat for a replica that does not run.
func (r *healer) treatUnopened(a datadir.Assignment, c *patient) (over bool) {
	h, group := r.host, a.Group()
	cause := diskerr.Corruption(h.ReplicaFailed(group.Topic, group.Partition))
	if cause == nil {
		return true
	}
	if c.unopenedBy != cause {
		unopened, err := log.NewUnopened(h.logOptions(a), cause)
		if err != nil {
			return true // it would not have come so far with such options
		}
		c.unopened, c.unopenedBy = unopened, cause
	}
	heal := func() error { return r.outcome(a, c, c.unopened.Heal(h.context, r.help(a, c))) }
	err := heal()
	if errors.Is(err, log.ErrNoCopy) {
		if !h.leaderVouches(h.context, group, replica.VerifyRead) {
			return false
		}
		err = heal()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch f := h.failed[group]; {
	case diskerr.Corruption(f.err) != cause: // the reconciler has other plans for it
	case err == nil:
		delete(h.failed, group)
		syncutil.Signal(h.poke)
	case errors.Is(err, log.ErrNoCopy):
		h.failed[group] = failure{f.incarnation, fmt.Errorf("%w: %s", ErrLostReplica, cause.Error())}
		r.replaced.Add(1)
		syncutil.Signal(h.lost)
	default:
		return false
	}
	return true
}

// assignmentOf is the replica that the metadata gives this node now.
func (h *Host) assignmentOf(group transport.GroupID) (datadir.Assignment, bool) {
	topic, ok := h.meta.View().Topic(group.Topic)
	if !ok || group.Partition < 0 || int(group.Partition) >= len(topic.Partitions) {
		return datadir.Assignment{}, false
	}
	replica, ok := topic.Partitions[group.Partition].On(h.node.ID())
	return datadir.Assignment{Topic: topic, Partition: group.Partition, Replica: replica}, ok
}

// help is for one attempt.
func (r *healer) help(a datadir.Assignment, c *patient) log.Help {
	h := r.host
	help := log.Help{Quarantine: filepath.Join(h.config.DataDir, "quarantine"), Found: func(d log.Damage) {
		c.confirmed.Store(true)
		r.damaged.Add(d.Bytes)
		h.logger.Error("a file of a replica is corrupt", "topic", a.Topic.Name, "partition", a.Partition,
			"offset", d.Offset, "next_offset", d.Next, "bytes", d.Bytes, "file", d.File, "what", d.Detail)
		r.found.Add(1)
	}}
	for _, peer := range a.Topic.Partitions[a.Partition].Members() {
		if peer.Node != h.node.ID() {
			help.Sources = append(help.Sources, r.source(a.Group(), peer.Node))
		}
	}
	return help
}

// outcome says what has come of an attempt, where that is news.
func (r *healer) outcome(a datadir.Assignment, c *patient, err error) error {
	h := r.host
	logger := h.logger.With("topic", a.Topic.Name, "partition", a.Partition)
	switch {
	case errors.As(err, new(*log.FatalError)):
		h.fatalFor(h.dir(a))(err)
	case err == nil && c.confirmed.Swap(false):
		c.lasting.Store(nil)
		logger.Info("replica is healed; damaged files are kept", "in", filepath.Join(h.config.DataDir, "quarantine"))
	case err != nil && c.confirmed.Load() && time.Since(c.since) > healPromptly:
		first, _, _ := strings.Cut(err.Error(), "\n") // there is a line for each file
		if c.lasting.Swap(&Unhealed{Topic: a.Topic.Name, Partition: a.Partition, Detail: first}) == nil {
			logger.Warn("replica cannot be healed yet, and what is damaged answers KAFKA_STORAGE_ERROR: that takes free space, and a running broker with a sound copy", "err", err)
		}
	}
	return err
}

// giveUp has the reconciler stop a replica as a lost one.
func (r *healer) giveUp(p *replica.Replica) {
	h := r.host
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Contains(h.gone, p) {
		h.gone = append(h.gone, p)
		r.replaced.Add(1)
	}
	syncutil.Signal(h.poke)
}

// relieve hands over what damaged replicas lead. It does not wait for run, which may be copying
// a large segment.
func (r *healer) relieve() {
	h := r.host
	for r.await(r.alarm, healPromptly) {
		for group, c := range r.all() {
			p, runs := h.Partition(group.Topic, group.Partition)
			if !runs || !p.Leadership().Ready || p.Log().Health().Files == 0 || time.Since(c.since) < healPromptly {
				continue
			}
			ctx, cancel := context.WithTimeout(h.context, moveTimeout)
			if slices.ContainsFunc(p.InSyncNodes(h.mux.Up), func(to metadata.NodeID) bool {
				return to != h.node.ID() && replica.RequestVerification(ctx, h.mux, to, group, replica.VerifyKnown) == nil && h.moveHere(ctx, group, to) == nil
			}) {
				h.logger.Info("leadership is handed over while the replica is healed", "topic", p.Topic(), "partition", group.Partition)
			}
			cancel()
		}
	}
}
