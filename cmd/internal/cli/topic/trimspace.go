package topic

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// trimSpace is the disk space that a trim of one partition frees, summed over the replicas whose
// brokers have answered.
type trimSpace struct {
	FreedBytes int64 `json:"freed_bytes"` // by the time the command ends
	LaterBytes int64 `json:"later_bytes"` // once every replica has caught up
	// WaitsFor is the broker that has to catch up, if it is known.
	WaitsFor *int32 `json:"waits_for"`
	// KeptBytes is the size of the segments that have both deleted and remaining records. They are
	// freed when the log starts at KeptUntil.
	KeptBytes int64 `json:"kept_bytes"`
	KeptUntil int64 `json:"kept_until"`
}

// trimEffects holds what the brokers of one partition's replicas have answered.
type trimEffects map[int32]tags.TrimEffect

// addExpectedSpace fills in what a planned trim is going to free.
func addExpectedSpace(ctx context.Context, c *client.Client, topic string, plan []topicTrimResult) {
	all := askTrimEffects(ctx, c, topic, plan)
	for i := range plan {
		p := &plan[i]
		effects := all[p.Partition]
		if p.Records > 0 {
			p.Space = expectedSpace(effects)
		} else {
			// No trim is sent, so the segments stay as they are.
			p.Space = measuredSpace(effects, effects)
		}

		// A broker that is down would delay the later questions too.
		p.replicas = slices.Collect(maps.Keys(effects))
	}
}

// askTrimEffects asks the brokers of the replicas what the planned log starts mean for their
// segments. It leaves out a broker that does not answer, or denies the request.
func askTrimEffects(ctx context.Context, c *client.Client, topic string, plan []topicTrimResult) map[int32]trimEffects {
	timeout := probe.Timeout
	if deadline, ok := ctx.Deadline(); ok {
		// Most of --timeout is for the trim itself.
		timeout = min(timeout, time.Until(deadline)/4)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	starts := map[int32]map[int32]int64{} // by broker and partition
	for _, p := range plan {
		for _, node := range p.replicas {
			if starts[node] == nil {
				starts[node] = map[int32]int64{}
			}
			starts[node][p.Partition] = p.To
		}
	}

	effects := map[int32]trimEffects{}
	var mu sync.Mutex
	var requests sync.WaitGroup
	for node, ofNode := range starts {
		requests.Go(func() {
			answers, err := ops.TrimEffects(ops.Optional(ctx), c.Kgo().Broker(int(node)), topic, ofNode)
			if err != nil {
				return
			}

			mu.Lock()
			defer mu.Unlock()
			for partition, effect := range answers {
				if effects[partition] == nil {
					effects[partition] = trimEffects{}
				}
				effects[partition][node] = effect
			}
		})
	}
	requests.Wait()
	return effects
}

// kept returns the part of a trimSpace that says what stays, and for whom.
func (effects trimEffects) kept() *trimSpace {
	space := &trimSpace{}
	for _, e := range effects {
		space.KeptBytes += e.SplitBytes
		space.KeptUntil = max(space.KeptUntil, e.SplitEnd)
		if e.WaitsFor != nil {
			space.WaitsFor = e.WaitsFor
		}
	}
	return space
}

// expectedSpace returns what a trim is going to free, or nil if no broker has said.
func expectedSpace(before trimEffects) *trimSpace {
	if len(before) == 0 {
		return nil
	}

	space := before.kept()
	for _, e := range before {
		if space.WaitsFor != nil && !e.Short {
			space.LaterBytes += e.Bytes
		} else {
			space.FreedBytes += e.Bytes
		}
	}

	if space.LaterBytes == 0 {
		// Every volume is short of space, so no broker waits.
		space.WaitsFor = nil
	}
	return space
}

// measuredSpace returns what a trim has freed, or nil if no broker has answered both times.
func measuredSpace(before, after trimEffects) *trimSpace {
	space := after.kept()
	isKnown := false
	for node, now := range after {
		earlier, answered := before[node]
		if !answered {
			continue
		}
		isKnown = true

		freed := earlier.Bytes - now.Bytes
		if now.SplitBytes > 0 {
			// A record came before the trim, so the active segment has stayed.
			freed -= earlier.ActiveBytes
		}
		space.FreedBytes += max(freed, 0)
		space.LaterBytes += now.Bytes
	}

	if !isKnown {
		return nil
	}
	return space
}

// writeSpace says how much disk space a trim frees, and when. freed is the verb for what happens at
// once.
func writeSpace(w io.Writer, freed string, partitions []topicTrimResult) {
	var total trimSpace
	var lagging []int32
	var mostKept *topicTrimResult
	for i, p := range partitions {
		if p.Space == nil {
			fmt.Fprintln(w, "the brokers do not say how much space that frees; they need this version, and you the right to describe the cluster")
			return
		}

		total.FreedBytes += p.Space.FreedBytes
		total.LaterBytes += p.Space.LaterBytes
		if p.Space.WaitsFor != nil && p.Space.LaterBytes > 0 {
			lagging = append(lagging, *p.Space.WaitsFor)
		}
		if p.Space.KeptBytes > total.KeptBytes {
			total.KeptBytes = p.Space.KeptBytes
			mostKept = &partitions[i]
		}
	}

	fmt.Fprintf(w, "%s %s on all brokers together\n", freed, app.ShowBytes(total.FreedBytes))
	if total.LaterBytes > 0 {
		fmt.Fprintf(w, "%s more is freed %s\n", app.ShowBytes(total.LaterBytes), whenCaughtUp(lagging))
	}
	if mostKept != nil {
		fmt.Fprintf(w, "only whole segments are freed: %s of partition %d stay until its log starts at offset %d\n",
			app.ShowBytes(total.KeptBytes), mostKept.Partition, mostKept.Space.KeptUntil)
	}
}

// whenCaughtUp says until when segments are kept for the replicas on these brokers.
func whenCaughtUp(brokers []int32) string {
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)

	const otherwise = ", a volume runs short of space, or millrace.retention.wait.ms has passed"
	switch len(brokers) {
	case 0:
		return "when all replicas have caught up" + otherwise
	case 1:
		return fmt.Sprintf("when broker %d has caught up%s", brokers[0], otherwise)
	}
	return fmt.Sprintf("when brokers %s have caught up%s", app.Join(brokers), otherwise)
}
