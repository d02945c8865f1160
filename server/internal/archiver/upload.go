package archiver

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// upload is one broker's part of a round.
type upload struct {
	*uploader
	base       *published
	writer     *archive.Writer
	chunkBytes int
	copyRate   int64
	keep       time.Duration
	now        time.Time
	steady     bool            // records may expire by now
	reading    context.Context // ends when no more records are to be read

	mu         sync.Mutex // guards the rest
	pack       archive.Pack
	packs      []archive.Ref
	packFailed bool
	failure    error
}

// newJobs notes the ends of all partitions first, so that the point has them as of one time.
func (u *upload) newJobs(view *metadata.View, r uploadRequest) (jobs []*job) {
	for _, id := range r.Topics {
		t, exists := view.Topic(id)
		if !exists {
			continue
		}
		policy := u.Configs.At(view).Policy(t)
		for i := range t.Partitions {
			if p, runs := u.Host.Partition(id, int32(i)); runs {
				if role := p.Leadership(); role.Ready {
					j := &job{report: report{ID: p.ID(), Term: role.Term}, upload: u, topic: t, policy: &policy, replica: p, log: p.Log()}
					high, stable := j.log.Watermarks()
					j.report.Local, j.report.High, j.stable, jobs = int64(j.log.StartOffset()), int64(high), int64(stable), append(jobs, j)
					if t.IsSchedule() && r.Until != nil {
						j.stable = min(j.stable, r.Until[id.String()][i])
					}
				}
			}
		}
	}
	return jobs
}

// confirmed drops the jobs of deposed leaders, whose short logs would look like a forced recovery.
// It leaves idle partitions at rest, unless all is set.
func (u *upload) confirmed(ctx context.Context, jobs []*job, all bool) []*job {
	var group errgroup.Group
	group.SetLimit(128)
	for i, j := range jobs {
		if j.entry = u.base.entry(j.report.ID); all || j.entry.End != j.stable || j.entry.NeedsCopy {
			group.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
				defer cancel()
				if j.replica.Confirm(ctx, j.report.Term) != nil {
					jobs[i] = nil
				}
				return nil
			})
		}
	}
	_ = group.Wait() // none fails
	return slices.DeleteFunc(jobs, func(j *job) bool { return j == nil })
}

// run gives the jobs turns, in another order in each round, so that a backlog starves no partition.
func (u *upload) run(ctx context.Context, jobs []*job) {
	queue := make(chan *job, len(jobs))
	for _, i := range rand.Perm(len(jobs)) {
		queue <- jobs[i]
	}
	var workers sync.WaitGroup
	for range parallelUploads {
		workers.Go(func() {
			for buffer := u.writer.Blocks(); u.reading.Err() == nil; {
				select {
				case j := <-queue:
					if j.turn(ctx, buffer) {
						queue <- j
					}
				default:
					return
				}
			}
		})
	}
	workers.Wait()
	u.putPack(ctx, u.pack)
}

func (u *upload) addToPack(ctx context.Context, id transport.GroupID, b *archive.Blocks) {
	var full archive.Pack
	u.mu.Lock()
	if u.pack.Add(id.Topic.String(), id.Partition, b); u.pack.Len() >= u.chunkBytes/2 {
		full, u.pack = u.pack, full
	}
	u.mu.Unlock()
	u.putPack(ctx, full)
}

func (u *upload) putPack(ctx context.Context, p archive.Pack) {
	if p.Len() == 0 {
		return
	}
	ref, err := u.writer.Pack(ctx, p)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.failure, u.packFailed = cmp.Or(u.failure, err), u.packFailed || err != nil; err == nil {
		u.packs = append(u.packs, ref)
	}
}

func (u *upload) fail(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.failure = cmp.Or(u.failure, err)
}
