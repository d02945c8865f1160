package archiver

import (
	"cmp"
	"context"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

const (
	parallelUploads  = 4
	parallelConfirms = 128
	// confirmTimeout bounds the wait for a partition's majority.
	confirmTimeout = 2 * time.Second
)

// upload is one broker's part of a round: what its jobs share.
type upload struct {
	broker     *broker
	cleaners   *cleanerLimits
	lastCopies *lastCopies
	throttle   *uploadThrottle

	// These are constant while the jobs run.
	chunkBytes int
	copyRate   int64
	keep       time.Duration
	now        time.Time // dates what is uploaded
	reached    time.Time // records expire by this time, if steady is set
	steady     bool
	base       *published
	writer     *archive.Writer
	reading    context.Context // ends when no more records are to be read

	mu         sync.Mutex // guards the rest while the jobs run
	pack       archive.Pack
	packs      []archive.Ref
	packFailed bool
	failure    error // the first

	sealingFailure error // set by sealClearChunks
}

// newJobs returns a job for each requested partition that this broker leads. It notes the ends of
// all before any is uploaded, so that the point has them as of one time.
func (u *upload) newJobs(view *metadata.View, r uploadRequest) []*job {
	var jobs []*job
	for _, id := range r.Topics {
		t, exists := view.Topic(id)
		if !exists {
			continue
		}

		policy := u.broker.Configs.At(view).Policy(t)
		for i := range t.Partitions {
			j, leads := u.newJob(t, int32(i), &policy)
			if !leads {
				continue
			}
			if t.IsSchedule() && r.Until != nil {
				j.stable = min(j.stable, r.Until[id.String()][i])
			}
			jobs = append(jobs, j)
		}
	}
	return jobs
}

func (u *upload) newJob(t *metadata.Topic, partition int32, policy *policies.Topic) (_ *job, leads bool) {
	replica, runs := u.broker.Host.Partition(t.ID, partition)
	if !runs {
		return nil, false
	}
	role := replica.Leadership()
	if !role.Ready {
		return nil, false
	}

	l := replica.Log()
	high, stable := l.Watermarks()
	return &job{
		upload:  u,
		report:  report{ID: replica.ID(), Term: role.Term, Local: int64(l.StartOffset()), High: int64(high)},
		topic:   t,
		policy:  policy,
		replica: replica,
		log:     l,
		stable:  int64(stable),
	}, true
}

// buildOn makes the jobs continue the entries of a published point.
func (u *upload) buildOn(base *published, jobs []*job) {
	u.base = base
	u.writer = base.Next(u.chunkBytes)
	for _, j := range jobs {
		j.entry = base.entry(j.report.ID)
	}
}

// confirmed drops the jobs of deposed leaders, whose short logs would look like a forced recovery.
// It leaves idle partitions at rest, unless all is set.
func confirmed(ctx context.Context, jobs []*job, all bool) []*job {
	var group errgroup.Group
	group.SetLimit(parallelConfirms)

	for i, j := range jobs {
		idle := j.entry.End == j.stable && j.entry.State() != archive.AwaitingCopy
		if idle && !all {
			continue
		}

		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
			defer cancel()
			if j.replica.Confirm(ctx, j.report.Term) != nil {
				jobs[i] = nil
			}
			return nil
		})
	}

	_ = group.Wait() // none fails
	return slices.DeleteFunc(jobs, func(j *job) bool { return j == nil })
}

// run gives the jobs turns until all are done, or the time for reading is over. The order differs in
// each round, so that a backlog starves no partition.
func (u *upload) run(ctx context.Context, jobs []*job, readFor time.Duration) {
	reading, cancel := context.WithTimeout(ctx, readFor)
	defer cancel()
	u.reading = reading
	go u.broker.yieldToDeletions(reading, cancel)

	queue := make(chan *job, len(jobs))
	for _, i := range rand.Perm(len(jobs)) {
		queue <- jobs[i]
	}

	var workers sync.WaitGroup
	for range parallelUploads {
		workers.Go(func() { u.work(ctx, queue) })
	}
	workers.Wait()

	u.putPack(ctx, u.pack)
	u.eraseChunks(ctx, jobs)
	u.sealClearChunks(ctx, jobs)
}

// work gives turns to the jobs of a queue until that is empty, or the time for reading is over.
func (u *upload) work(ctx context.Context, queue chan *job) {
	buffer := u.writer.Blocks()
	defer buffer.Release()

	for u.reading.Err() == nil {
		select {
		case j := <-queue:
			if more := j.turn(ctx, buffer); more {
				queue <- j
			}
		default:
			return
		}
	}
}

// addToPack copies a partition's blocks into the open pack, and uploads that if it is full.
func (u *upload) addToPack(ctx context.Context, id replication.GroupID, blocks *archive.Blocks) {
	var full archive.Pack

	u.mu.Lock()
	u.pack.Add(id.Topic.String(), id.Partition, blocks)
	if u.pack.Len() >= u.chunkBytes/2 {
		full = u.pack
		u.pack = archive.Pack{}
	}
	u.mu.Unlock()

	u.putPack(ctx, full)
}

// putPack uploads a pack, unless it is empty.
func (u *upload) putPack(ctx context.Context, p archive.Pack) {
	if p.Len() == 0 {
		return
	}
	ref, err := u.writer.Pack(ctx, p)

	u.mu.Lock()
	defer u.mu.Unlock()
	if err != nil {
		u.packFailed = true
		u.failure = cmp.Or(u.failure, err)
		return
	}
	u.packs = append(u.packs, ref)
}

// fail notes a job's error. The other jobs go on.
func (u *upload) fail(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.failure = cmp.Or(u.failure, err)
}

// response reports on the jobs, once all have ended.
func (u *upload) response(jobs []*job) uploadResponse {
	response := uploadResponse{Packs: u.packs, EncryptionProblem: u.encryptionProblem()}
	for _, j := range jobs {
		r := j.report
		r.Entry = u.changedEntry(j)
		response.Reports = append(response.Reports, r)
	}
	return response
}

// changedEntry returns a job's entry, or nil if the next point must keep the published one.
func (u *upload) changedEntry(j *job) *archive.Partition {
	if j.packed && u.packFailed {
		// Its new records may be in the pack that has failed.
		return nil
	}

	before := u.base.entry(j.report.ID)
	j.entry.Lag = before.Lag // the controller sets that
	if reflect.DeepEqual(j.entry, before) {
		return nil
	}
	return &j.entry
}
