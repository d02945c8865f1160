package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/seeding"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Seeding brings a replica back into step that is below its leader's log: the entries that it needs
// were trimmed or compacted (docs/internals/raft.md#snapshot-transfer). Why nothing is lost and
// nothing made up, step by step:
//
//   - S is the end of a sealed segment that is applied at the leader, so committed. A log
//     that holds entry S with S's term holds what the group committed up to S (the log
//     matching property, section 5.3 of the Raft paper), and so does one that has applied
//     or knows to be committed anything at or above S. Such a replica copies nothing and
//     cuts nothing: what it acknowledged above S may be what a majority rests on.
//   - In any other log, what is at or above S is no committed entry, because the committed
//     entry at S is another one. What is below S is in the seed as far as it is committed.
//     So the seed may take the place of the whole log: nothing goes that may count.
//   - That is judged once more when the copy is complete and raft has stopped, because in
//     the meantime another leader may have brought this log up to S, and further.
//   - The switch is one rename (log.Staging.Switch). A crash before it leaves the old log
//     with its checkpoint, one after it the new log with the checkpoint S; the next start
//     opens either, and the leader asks again. Term and vote are in another file and stay.
//   - Only the raft instance that is started on the new log answers the leader, with a log
//     that holds S: no acknowledgement is ahead of the disk.

// seedSlots is how many replicas of a node are seeded at once, with up to four open files
// each. Others wait for their turn; one whose leader does not ask any more gives its
// place up.
const seedSlots = 4

// Throttle is what all replicas of a node share that are copied from, or to.
type Throttle struct {
	In      *rate.Limiter // what this node takes as files
	Out     *rate.Limiter // what it gives, as files or entries
	slots   chan struct{}
	catchup *transport.Catchup
}

func NewThrottle(bytesPerSecond int64) *Throttle {
	c := &Throttle{In: seeding.NewThrottle(bytesPerSecond), Out: seeding.NewThrottle(bytesPerSecond), slots: make(chan struct{}, seedSlots)}
	c.catchup = transport.NewCatchup(c.Out)
	return c
}

// Limit changes the rates for everything that is copied from now on, in bytes a second.
func (c *Throttle) Limit(give, take int64) {
	c.Out.SetLimit(rate.Limit(give))
	c.In.SetLimit(rate.Limit(take))
}

// errSeedOlder answers a leader while the replica is seeded by one of a later term.
var errSeedOlder = errors.New("the replica is seeded by a later leader")

// errSeedBetween answers a leader while the replica has no raft instance: it is asked
// again when there is one.
var errSeedBetween = errors.New("the replica is between two raft instances")

// seedJob is one attempt to be seeded. It ends when nobody asks for it any more; what
// was copied stays for the next one.
type seedJob struct {
	request transport.SeedRequest
	cancel  context.CancelFunc
	done    chan struct{}
	err     error // read after done

	// Guarded by Partition.mu, as is the term of request.
	waiting  int  // calls of seed
	ending   bool // it was cancelled
	finished bool // it is done
}

// seed makes this replica hold everything up to what a leader asks for. It is called in
// the leader's request, and again with the next one if ctx ends first.
func (p *Replica) seed(ctx context.Context, r transport.SeedRequest) error {
	if p.holds(r) {
		return nil
	}
	job, err := p.joinSeed(r)
	if err != nil {
		return err
	}
	defer p.leaveSeed(job)
	select {
	case <-job.done:
		if errors.Is(job.err, log.ErrNoSpace) {
			return errors.Join(job.err, p.shedAll(ctx, r))
		}
		return job.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// holds reports whether the log holds everything up to S.
func (p *Replica) holds(r transport.SeedRequest) bool {
	l := p.Log()
	committed := l.Applied()
	if in := p.current(); in != nil {
		committed = max(committed, segment.Index(in.raft.CommitIndex()))
	}
	if r.Index <= committed {
		return true
	}
	info, err := l.Info(r.Index)
	return err == nil && info.Term == r.IndexTerm
}

// joinSeed is the job that does what a leader asks for; an older one gives way.
func (p *Replica) joinSeed(r transport.SeedRequest) (*seedJob, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.seeding
	if old != nil && old.finished {
		old = nil
	}
	switch {
	case p.closed:
		return nil, raftutil.ErrClosed
	case old == nil || old.ending:
	case old.request.Index == r.Index && old.request.IndexTerm == r.IndexTerm && old.request.Node == r.Node:
		old.request.Term = max(old.request.Term, r.Term)
		old.waiting++
		return old, nil
	case old.request.Term > r.Term:
		return nil, errSeedOlder
	default:
		old.ending = true
		old.cancel()
	}
	ctx, cancel := context.WithCancel(context.Background())
	job := &seedJob{request: r, cancel: cancel, done: make(chan struct{}), waiting: 1}
	p.seeding = job
	p.background.Go(func() { p.runSeed(ctx, job) })
	return job, nil
}

// leaveSeed ends a job for which nobody waits any more. It does not stop a switch.
func (p *Replica) leaveSeed(job *seedJob) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if job.waiting--; job.waiting == 0 {
		job.ending = true
		job.cancel()
	}
}

func (p *Replica) runSeed(ctx context.Context, job *seedJob) {
	defer job.cancel()
	p.staging.Lock() // until the job before has ended
	job.err = p.seedOnce(ctx, job)
	p.stagingExists.Store(true)
	p.staging.Unlock()
	var fatal *log.FatalError
	switch {
	case errors.As(job.err, &fatal):
		p.config.Fatal(job.err)
	case job.err != nil && ctx.Err() == nil:
		p.config.Logger.Warn("replica could not be seeded", "topic", p.config.Topic, "partition", p.config.Group.Partition,
			"from", job.request.Node, "up_to", job.request.Index, "err", job.err)
	}
	p.mu.Lock()
	job.finished = true
	p.mu.Unlock()
	close(job.done)
}

// seedOnce copies the seed and switches to it.
func (p *Replica) seedOnce(ctx context.Context, job *seedJob) error {
	select {
	case p.config.Copying.slots <- struct{}{}:
		defer func() { <-p.config.Copying.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	p.mu.Lock()
	r := job.request
	p.mu.Unlock()
	if p.holds(r) {
		return nil
	}
	begun := time.Now()
	var staging *log.Staging
	fetch := seeding.Fetch{Network: p.config.Network, Node: r.Node, Group: p.config.Group, At: r.Index, Throttle: p.config.Copying.In,
		Open: func(seed log.Seed) (seeding.Sink, error) {
			if seed.Index != r.Index || seed.Term != r.IndexTerm {
				return nil, fmt.Errorf("%w: it ends with entry %d of term %d, not with %d of %d", log.ErrSeedDamaged, seed.Index, seed.Term, r.Index, r.IndexTerm)
			}
			p.config.Space.MakeRoom(0)
			opened, err := log.OpenStaging(p.config.Options, seed)
			if err != nil {
				return nil, err
			}
			room := func(n int64) error { return vfs.Room(p.config.Options.FS, p.config.Options.Dir, n) }
			if len(seed.Files) == 1 { // it has no records, and frees all that are here
				room = func(int64) error { return nil }
			}
			if err := room(seed.Bytes() - opened.Kept()); err != nil {
				return nil, errors.Join(err, opened.Close())
			}
			staging = opened
			p.copied.Store(opened.Kept())
			p.config.Logger.Info("replica is being seeded: it gets the sealed segments of its leader as files", "topic", p.config.Topic,
				"partition", p.config.Group.Partition, "from", r.Node, "up_to", r.Index, "bytes", seed.Bytes(), "kept", opened.Kept())
			return countedSink{opened, &p.copied, room}, nil
		}}
	defer p.copied.Store(0)
	if _, err := fetch.Run(ctx); err != nil {
		if errors.Is(err, log.ErrSeedDamaged) { // the giver does not check what it gives; now it will
			_ = RequestVerification(ctx, p.config.Network, r.Node, p.config.Group, VerifyRead)
		}
		return err
	}
	switched, err := p.takeSeed(job, staging)
	if switched {
		p.config.Logger.Info("replica was seeded", "topic", p.config.Topic, "partition", p.config.Group.Partition, "from", r.Node, "up_to", r.Index,
			"took", time.Since(begun).Round(time.Millisecond))
	}
	return err
}

// Copied is how many bytes of segments are there already of a copy that will take the place
// of the log; 0 while none is under way.
func (p *Replica) Copied() int64 { return p.copied.Load() }

// countedSink counts what is written, and keeps it out of the reserve.
type countedSink struct {
	*log.Staging
	copied *atomic.Int64
	room   func(int64) error
}

func (s countedSink) Write(data []byte) error {
	if err := s.room(int64(len(data))); err != nil {
		return err
	}
	err := s.Staging.Write(data)
	if err == nil {
		s.copied.Add(int64(len(data)))
	}
	return err
}

// takeSeed stops raft, puts the seed in the place of the log if that still lacks it, and
// starts raft again.
func (p *Replica) takeSeed(job *seedJob, staging *log.Staging) (switched bool, err error) {
	p.mu.Lock()
	in, r := p.instance, job.request // its term may have risen
	if p.closed || in == nil {
		p.mu.Unlock()
		return false, errors.Join(errSeedBetween, staging.Close())
	}
	p.instance = nil
	p.mu.Unlock()
	p.setLeadership(Leadership{})
	in.close() // nothing is appended, voted or acknowledged from here on
	p.setLeadership(Leadership{})
	if in.failure.Load() == nil && p.Failed() == nil {
		// A later leader than the one that asked will ask itself, if it has to.
		if later := in.raft.CurrentTerm() > uint64(r.Term); !later && !p.holds(r) {
			switched, err = p.switchLog(staging)
		}
	}
	err = errors.Join(err, staging.Close())
	var fatal *log.FatalError
	if errors.As(err, &fatal) || p.Failed() != nil {
		return switched, err // without an instance: the process ends, or the replica is out
	}
	return switched, errors.Join(err, p.resume())
}

// switchLog closes the log, switches to the seed and opens what is there then.
func (p *Replica) switchLog(staging *log.Staging) (switched bool, err error) {
	// Its checkpoint may lack space, which does not matter to a log that goes.
	if err := p.Log().Close(); err != nil && !errors.Is(err, log.ErrNoSpace) {
		return false, err
	}
	err = staging.Switch()
	if err != nil && !errors.Is(err, log.ErrNoSpace) {
		return false, err
	}
	// After ErrNoSpace this is the old log or the new one, whole.
	options := p.config.Options
	options.SameBoot, options.CleanStop = false, false
	for {
		l, opened := log.Open(options)
		if opened == nil {
			p.log.Store(l)
			return err == nil, err
		}
		if !diskerr.Transient(opened) {
			p.fail(fmt.Errorf("open the log after a seed: %w", opened))
			return false, errors.Join(err, opened)
		}
		select {
		case <-p.stop:
			return false, errors.Join(err, opened)
		case <-time.After(restartDelay):
		}
	}
}

// resume starts a raft instance on the log as it is, and tells the peers, of whom the
// leader waits for it.
func (p *Replica) resume() error {
	for {
		select {
		case <-p.stop:
			return raftutil.ErrClosed
		default:
		}
		in, err := p.newInstance()
		if err == nil {
			p.run(in)
			p.config.Restarted(p)
			return nil
		}
		if !diskerr.Transient(err) {
			p.fail(fmt.Errorf("start again after a seed: %w", err))
			return err
		}
		select {
		case <-p.stop:
			return err
		case <-time.After(restartDelay):
		}
	}
}

// RemoveStaging throws away what a copy left that is not needed any more. It is called
// after an entry was applied: by then the leader has brought this replica into step
// without a seed, or the seed was switched to. Once the partition is closed the folder
// belongs to whoever opens it next, who may be copying into it.
func (p *Replica) RemoveStaging() {
	if !p.stagingExists.Load() || !p.staging.TryLock() {
		return
	}
	defer p.staging.Unlock()
	select {
	case <-p.stop:
		return
	default:
	}
	if err := log.RemoveStaging(p.config.Options.FS, p.config.Options.Dir); err != nil {
		if diskerr.Fatal(err) {
			p.config.Fatal(err)
		}
		p.config.Logger.Warn("could not remove what was copied for nothing", "topic", p.config.Topic, "partition", p.config.Group.Partition, "err", err)
		return
	}
	p.stagingExists.Store(false)
}

// ServeSnapshots lets other nodes copy from the replicas of this one; find is nil for a group
// that is not here.
func ServeSnapshots(handle func(transport.Method, transport.Handler), throttle *rate.Limiter, find func(transport.GroupID) *Replica) {
	seeding.NewServer(handle, seeding.ServerConfig{
		Throttle: throttle,
		Open: func(group transport.GroupID, at segment.Index) (seeding.Source, error) {
			p := find(group)
			if p == nil || p.Failed() != nil {
				return nil, log.ErrNotFound
			}
			source, err := p.Log().OpenSeed(at)
			if err != nil {
				return nil, err
			}
			return source, nil
		},
	})
}

var _ seeding.Sink = countedSink{}
