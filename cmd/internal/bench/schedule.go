package bench

import (
	"math"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
)

// overtime is how long after Config.Duration records are still sent that were due within it.
const overtime = time.Second

// total is how many records are to be sent.
func (r *run) total() int64 {
	total := int64(1 << 62)
	if r.Records > 0 {
		total = min(total, r.Records)
	}
	if due := math.Round(r.Duration.Seconds() * float64(r.Rate)); r.Rate > 0 && r.Duration > 0 && due < float64(total) {
		total = max(1, int64(due))
	}
	return total
}

// due is when record i is to be sent, from the begin of the run. It is the end of the record's share
// of the time, so that n records take n/Rate seconds.
func (r *run) due(i int64) time.Duration {
	return time.Duration(float64(i+1) / float64(r.Rate) * float64(time.Second))
}

// pace calls send for the records of one client, none before it is due. send may wait.
// With a window, each record first takes a place in it, which the caller frees. Without a rate
// that wait is no part of its latency.
func (r *run) pace(number int, window chan<- struct{}, send func(i int64, due time.Duration)) {
	for i, total := int64(number), r.total(); i < total && r.ctx.Err() == nil; i += int64(r.Clients) {
		if window != nil && !r.enter(window) {
			return
		}
		now := time.Since(r.begin)
		due := now
		switch {
		case r.Rate == 0 && r.Duration > 0 && now >= r.Duration:
			return
		case r.Duration > 0 && now >= r.Duration+overtime:
			r.giveUp(i, total)
			return
		case r.Rate > 0:
			if due = r.due(i); due > now {
				timeutil.Sleep(r.ctx, due-now)
			}
			if r.ctx.Err() != nil {
				return
			}
			r.measure(&r.sendDelay, due, 1)
		}
		r.sent.Add(1)
		send(i, due)
	}
}

// enter takes a place in a window, unless the run ends first.
func (r *run) enter(window chan<- struct{}) bool {
	select {
	case window <- struct{}{}: // cheaper than the select below
		return true
	default:
	}
	select {
	case window <- struct{}{}:
		return true
	case <-r.ctx.Done():
		return false
	}
}

// giveUp counts a client's records from i on with the time that they have waited: in a thousand
// steps at most, since an absurd rate leaves billions.
func (r *run) giveUp(i, total int64) {
	stride := int64(r.Clients)
	left := (total - i + stride - 1) / stride
	r.unsent.Add(left)
	for step := left/1000 + 1; left > 0; left, i = left-step, i+step*stride {
		for _, l := range r.ofRecords {
			r.measure(l, r.due(i), min(step, left))
		}
	}
}
