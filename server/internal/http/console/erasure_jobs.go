package console

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/server/internal/http/web"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// maxErasureJobs bounds the jobs that run on one broker.
	maxErasureJobs = 4
	// keptErasureJobs bounds the ended jobs that a broker remembers, of each state.
	keptErasureJobs = 200
	// jobsWait is how long a page waits for the other brokers' jobs.
	jobsWait = 2 * time.Second
)

// jobState is how far a job has come.
type jobState int

const (
	// A running job is still to give orders, or to look for late dead letters.
	jobRunning jobState = iota
	// A complete job has left the rest to the cluster.
	jobComplete
	// A failed job may have left records without an order.
	jobFailed
)

// erasureJob is what pages show of a job. It has no key, and travels between brokers.
type erasureJob struct {
	ID, Owner string
	Began     time.Time
	State     jobState
	Done      erasure.Done
	// Reason is what a running job waits for, or why one has failed.
	Reason string
}

// erasureJobs does what "millrace erase" does after its question. A job outlasts the request that began it, so a
// browser that leaves cannot interrupt it.
type erasureJobs struct {
	brokers relay.Service[bool, []erasureJob]
	running sync.WaitGroup

	mu   sync.Mutex    // guards jobs, and what they point to
	jobs []*erasureJob // the oldest first
}

func newErasureJobs(r *relay.Relay) *erasureJobs {
	all := &erasureJobs{}
	all.brokers = relay.Register(r, "console-erasures", func(context.Context, bool) []erasureJob { return all.own() })
	return all
}

// start carries out a plan in the background, until ctx ends.
func (all *erasureJobs) start(ctx context.Context, id, owner string, plan *erasure.Plan) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.count(jobRunning) >= maxErasureJobs || ctx.Err() != nil {
		return web.Errorf(http.StatusConflict, "nothing was erased, since this broker is busy with other erasures, or is stopping").
			WithHint("try again later, or use another broker")
	}

	job := &erasureJob{ID: id, Owner: owner, Began: time.Now()}
	all.jobs = append(all.jobs, job)

	all.running.Go(func() {
		err := plan.CarryOut(ctx, func(done erasure.Done, waitsFor string) { all.update(job, jobRunning, done, waitsFor) })
		if err != nil {
			all.update(job, jobFailed, plan.Done, err.Error())
			return
		}
		all.update(job, jobComplete, plan.Done, "")
	})
	return nil
}

// wait returns when all jobs have ended. Their context must have ended.
func (all *erasureJobs) wait() {
	// A start that has not seen the context end holds the lock until its job counts as running.
	all.mu.Lock()
	isIdle := all.count(jobRunning) == 0
	all.mu.Unlock()

	if !isIdle {
		all.running.Wait()
	}
}

// update notes a job's progress, and forgets the oldest job with that state if there are too many.
func (all *erasureJobs) update(job *erasureJob, state jobState, done erasure.Done, reason string) {
	all.mu.Lock()
	defer all.mu.Unlock()

	job.State = state
	job.Done = done
	job.Reason = reason

	if all.count(state) > keptErasureJobs {
		oldest := slices.IndexFunc(all.jobs, func(j *erasureJob) bool { return j.State == state })
		all.jobs = slices.Delete(all.jobs, oldest, oldest+1)
	}
}

// count returns how many jobs have a state. The caller holds mu.
func (all *erasureJobs) count(state jobState) (n int) {
	for _, job := range all.jobs {
		if job.State == state {
			n++
		}
	}
	return n
}

// own returns this broker's jobs.
func (all *erasureJobs) own() (jobs []erasureJob) {
	all.mu.Lock()
	defer all.mu.Unlock()

	for _, job := range all.jobs {
		jobs = append(jobs, *job)
	}
	return jobs
}

// erasureJobs returns the jobs of the brokers that respond, the newest first, and whether all have.
func (p *page) erasureJobs() (jobs []erasureJob, isWhole bool) {
	byBroker := p.erasures.brokers.AskAll(p.ctx, jobsWait, true)
	for _, some := range byBroker {
		jobs = append(jobs, some...)
	}

	slices.SortFunc(jobs, func(a, b erasureJob) int { return b.Began.Compare(a.Began) })
	return jobs, len(byBroker) >= p.view.BrokerCount()
}
