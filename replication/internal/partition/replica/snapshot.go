package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/seeding"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/segment"
)

// A snapshot transfer catches up a replica that is below its leader's log, because the entries that
// it needs were trimmed or compacted (docs/internals/raft.md#snapshot-transfer). The snapshot is
// the leader's sealed segments up to an entry S; packages log and transport call it a seed. The
// transfer neither loses nor invents entries:
//
//   - S is the end of a sealed segment that the leader has applied, so it is committed. A log that
//     holds entry S with S's term holds what the group committed up to S (the log matching
//     property, section 5.3 of the Raft paper). So does a log that has applied, or knows to be
//     committed, any entry at or above S. Such a replica copies nothing and truncates nothing,
//     because a majority may depend on what it acknowledged above S.
//   - In any other log, no entry at or above S is committed, because the committed entry at S is a
//     different one. Every committed entry below S is covered by the snapshot. So the snapshot may
//     replace the whole log without removing anything that may count.
//   - The replica checks this again when the copy is complete and raft has stopped, because another
//     leader may meanwhile have brought this log up to S and beyond.
//   - The switch is one rename (log.Staging.Switch). A crash before it leaves the old log with its
//     checkpoint, and a crash after it the new log with the checkpoint S. The next start opens
//     either, and the leader repeats its request. Term and vote are in another file and are kept.
//   - Only the raft instance started on the new log responds to the leader, with a log that holds
//     S, so no acknowledgement is ahead of the disk.

// snapshotState is the receiving side of a replica's snapshot transfers.
type snapshotState struct {
	job       *snapshotJob // the latest job, or nil; guarded by Replica.mu
	dirExists atomic.Bool  // an unused staging directory may exist
	copied    atomic.Int64 // bytes copied by the transfer in flight
	// dirGate has one slot, which is taken while the staging directory is in use. A wait for a mutex
	// would stop the simulator's clock, so that the holder's slow sync would never end.
	dirGate chan struct{}
}

// errStaleSnapshot rejects a leader's request while a transfer from a later leader is in flight.
var errStaleSnapshot = errors.New("the replica is seeded by a later leader")

// errNoInstance rejects a leader's request while the replica has no raft instance. The leader
// retries when there is one.
var errNoInstance = errors.New("the replica is between two raft instances")

// snapshotJob is one attempt to receive a snapshot. It is canceled when no request waits for it any
// more; the files copied so far are kept for the next attempt.
type snapshotJob struct {
	request raftgroup.SeedRequest
	cancel  context.CancelFunc
	done    chan struct{}
	err     error // valid once done is closed

	// Replica.mu guards these fields and request.Term.
	waiting  int  // calls of receiveSnapshot that wait for the job
	canceled bool // the job was canceled
	finished bool // the job has ended
}

// receiveSnapshot makes this replica hold everything up to the entry that a leader names. It runs
// in the leader's request. If ctx ends first, the leader's next request calls it again.
func (p *Replica) receiveSnapshot(ctx context.Context, r raftgroup.SeedRequest) error {
	if p.holds(r) {
		return nil
	}
	job, err := p.joinSnapshotJob(r)
	if err != nil {
		return err
	}
	defer p.leaveSnapshotJob(job)
	select {
	case <-job.done:
		if errors.Is(job.err, log.ErrNoSpace) {
			return errors.Join(job.err, p.discardLog(ctx, r))
		}
		return job.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// holds reports whether the log holds everything up to S.
func (p *Replica) holds(r raftgroup.SeedRequest) bool {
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

// joinSnapshotJob returns the job that serves a leader's request. It starts one if necessary, and
// cancels a job that the request supersedes.
func (p *Replica) joinSnapshotJob(r raftgroup.SeedRequest) (*snapshotJob, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.snapshot.job
	if old != nil && old.finished {
		old = nil
	}
	switch {
	case p.closed:
		return nil, raftutil.ErrClosed
	case old == nil || old.canceled:
	case old.request.Index == r.Index && old.request.IndexTerm == r.IndexTerm && old.request.Node == r.Node:
		old.request.Term = max(old.request.Term, r.Term)
		old.waiting++
		return old, nil
	case old.request.Term > r.Term:
		return nil, errStaleSnapshot
	default:
		old.canceled = true
		old.cancel()
	}
	ctx, cancel := context.WithCancel(context.Background())
	job := &snapshotJob{request: r, cancel: cancel, done: make(chan struct{}), waiting: 1}
	p.snapshot.job = job
	p.background.Go(func() { p.runSnapshotJob(ctx, job) })
	return job, nil
}

// leaveSnapshotJob cancels a job when its last waiter leaves. That does not interrupt a switch.
func (p *Replica) leaveSnapshotJob(job *snapshotJob) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if job.waiting--; job.waiting == 0 {
		job.canceled = true
		job.cancel()
	}
}

func (p *Replica) runSnapshotJob(ctx context.Context, job *snapshotJob) {
	defer job.cancel()
	p.snapshot.dirGate <- struct{}{} // waits for the previous job to end
	job.err = p.fetchSnapshot(ctx, job)
	p.snapshot.dirExists.Store(true)
	<-p.snapshot.dirGate
	var fatal *log.FatalError
	switch {
	case errors.As(job.err, &fatal):
		p.config.OnFatal(job.err)
	case job.err != nil && ctx.Err() == nil:
		p.config.Logger.Warn("replica could not be seeded", "topic", p.config.Topic, "partition", p.config.Group.Partition,
			"from", job.request.Node, "up_to", job.request.Index, "err", job.err)
	}
	p.mu.Lock()
	job.finished = true
	p.mu.Unlock()
	close(job.done)
}

// fetchSnapshot copies the snapshot's files and switches to them.
func (p *Replica) fetchSnapshot(ctx context.Context, job *snapshotJob) error {
	select {
	case p.config.Throttle.slots <- struct{}{}:
		defer func() { <-p.config.Throttle.slots }()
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
	fetch := seeding.Fetch{Network: p.config.Network, Node: r.Node, Group: p.config.Group, At: r.Index, Throttle: p.config.Throttle.In,
		Window: p.config.Links.To(r.Node).MaxBytes(), CopyRate: p.config.Throttle.Automatic,
		Open: func(seed log.Seed) (seeding.Sink, error) {
			if seed.Index != r.Index || seed.Term != r.IndexTerm {
				return nil, fmt.Errorf("%w: it ends with entry %d of term %d, not with %d of %d", log.ErrSeedDamaged, seed.Index, seed.Term, r.Index, r.IndexTerm)
			}
			p.config.Space.MakeRoom(0)
			opened, err := log.OpenStaging(p.config.Options, seed)
			if err != nil {
				return nil, err
			}
			room := p.roomForSnapshot
			if len(seed.Files) == 1 { // it has no records, and frees the space of all local ones
				room = func(int64) error { return nil }
				p.config.Space.NoteSnapshot(0, true)
			}
			if err := room(seed.Bytes() - opened.Kept()); err != nil {
				return nil, errors.Join(err, opened.Close())
			}
			staging = opened
			p.snapshot.copied.Store(opened.Kept())
			p.config.Logger.Info("replica is being seeded: it gets the sealed segments of its leader as files", "topic", p.config.Topic,
				"partition", p.config.Group.Partition, "from", r.Node, "up_to", r.Index, "bytes", seed.Bytes(), "kept", opened.Kept())
			return countedSink{opened, &p.snapshot.copied, room}, nil
		}}
	defer p.snapshot.copied.Store(0)
	if _, err := fetch.Run(ctx); err != nil {
		// the sender does not verify what it sends, so ask it to
		if errors.Is(err, log.ErrSeedDamaged) {
			_ = RequestVerification(ctx, p.config.Network, r.Node, p.config.Group, VerifyRead)
		}
		return err
	}
	switched, err := p.installSnapshot(job, staging)
	if switched {
		p.config.Logger.Info("replica was seeded", "topic", p.config.Topic, "partition", p.config.Group.Partition, "from", r.Node, "up_to", r.Index,
			"took", time.Since(begun).Round(time.Millisecond))
	}
	return err
}

// SnapshotBytes returns how many bytes the snapshot transfer in flight has copied, or 0.
func (p *Replica) SnapshotBytes() int64 { return p.snapshot.copied.Load() }

// countedSink counts the bytes written and keeps them out of the disk reserve.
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

// installSnapshot stops raft, replaces the log with the snapshot if the log still lacks it, and
// restarts raft.
func (p *Replica) installSnapshot(job *snapshotJob, staging *log.Staging) (switched bool, err error) {
	p.mu.Lock()
	in, r := p.instance, job.request // its term may have increased
	if p.closed || in == nil {
		p.mu.Unlock()
		return false, errors.Join(errNoInstance, staging.Close())
	}
	p.instance = nil
	p.mu.Unlock()
	p.setLeadership(Leadership{})
	in.close() // nothing is appended, voted or acknowledged from here on
	p.setLeadership(Leadership{})
	if in.failure.Load() == nil && p.Failed() == nil {
		// A later leader than the requester sends its own request if it needs to.
		if later := in.raft.CurrentTerm() > uint64(r.Term); !later && !p.holds(r) {
			switched, err = p.switchLog(staging)
		}
	}
	err = errors.Join(err, staging.Close())
	var fatal *log.FatalError
	if errors.As(err, &fatal) || p.Failed() != nil {
		return switched, err // no restart: the process ends, or the replica has failed
	}
	return switched, errors.Join(err, p.resume())
}

// switchLog closes the log, switches to the snapshot, and opens the resulting log.
func (p *Replica) switchLog(staging *log.Staging) (switched bool, err error) {
	// There may be no space for its checkpoint, which does not matter for a log being replaced.
	if err := p.Log().Close(); err != nil && !errors.Is(err, log.ErrNoSpace) {
		return false, err
	}
	err = staging.Switch()
	if err != nil && !errors.Is(err, log.ErrNoSpace) {
		return false, err
	}
	// After ErrNoSpace the directory holds either the old log or the new one, complete.
	options := p.config.Options
	options.SameBoot, options.CleanStop = false, false
	for {
		l, opened := log.Open(options)
		if opened == nil {
			p.log.Store(l)
			return err == nil, err
		}
		if !diskerr.Inconclusive(opened) {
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

// resume starts a raft instance on the current log and tells the peers, because the leader is
// waiting for it.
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
			p.config.OnRestart(p)
			return nil
		}
		if !diskerr.Inconclusive(err) {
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

// RemoveStaging deletes the files that an unneeded snapshot transfer has left. It is called after
// an entry was applied: by then the leader has caught this replica up without a snapshot, or the
// snapshot was installed. After Close it does nothing, because the directory belongs to the next
// replica that opens it, which may be copying into it.
func (p *Replica) RemoveStaging() {
	if !p.snapshot.dirExists.Load() {
		return
	}
	select {
	case p.snapshot.dirGate <- struct{}{}:
		defer func() { <-p.snapshot.dirGate }()
	default:
		return
	}
	select {
	case <-p.stop:
		return
	default:
	}
	if err := log.RemoveStaging(p.config.Options.FS, p.config.Options.Dir); err != nil {
		if diskerr.Fatal(err) {
			p.config.OnFatal(err)
		}
		p.config.Logger.Warn("could not remove what was copied for nothing", "topic", p.config.Topic, "partition", p.config.Group.Partition, "err", err)
		return
	}
	p.snapshot.dirExists.Store(false)
}

// ServeSnapshots lets other nodes copy snapshots from this node's replicas. find returns nil for a
// group that has no replica here.
func ServeSnapshots(handle func(transport.Method, transport.Handler), throttle *Throttle, find func(transport.GroupID) *Replica) {
	seeding.NewServer(handle, seeding.ServerConfig{
		Throttle: throttle.Out, CopyRate: throttle.Automatic,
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
