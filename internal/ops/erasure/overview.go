package erasure

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/plural"
)

// statusesAtOnce bounds the erasures whose status an overview asks for at a time.
const statusesAtOnce = 8

// Overview is the state of all erasures that the user may see. Each field with numbers is in ascending order.
type Overview struct {
	Count int `json:"count"`
	// Unfinished have work left or leftovers, and Reason says what the last of them waits for.
	Unfinished []uint64 `json:"unfinished,omitempty"`
	Reason     string   `json:"reason,omitempty"`
	// Expiring are finished, except that a holder keeps older states until they expire.
	Expiring []uint64 `json:"expiring,omitempty"`
	// Unknown have given no status.
	Unknown []uint64 `json:"unknown,omitempty"`
	// Problem says why the erasures could not be listed, or why one is unknown.
	Problem string `json:"problem,omitempty"`
}

// Overview asks for the status of each erasure until ctx ends, the newest first.
func (e *Eraser) Overview(ctx context.Context) Overview {
	all, err := e.List(ctx)
	if err != nil {
		return Overview{Problem: err.Error()}
	}

	statuses := make([]Status, len(all))
	failures := make([]error, len(all))
	slots := make(chan struct{}, statusesAtOnce)
	var asking sync.WaitGroup
	for i, listed := range slices.Backward(all) {
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			statuses[i], failures[i] = e.Status(ctx, listed.Erasure)
		})
	}
	asking.Wait()

	var overview Overview
	for i, listed := range all {
		overview.add(listed.Erasure, statuses[i], failures[i])
	}
	return overview
}

// add takes the next erasure's status, or why there is none.
func (o *Overview) add(number uint64, status Status, err error) {
	o.Count++

	switch {
	case err != nil:
		o.Unknown = append(o.Unknown, number)
		o.Problem = err.Error()
	case !status.IsSettled():
		o.Unfinished = append(o.Unfinished, number)
		o.Reason = status.whyUnsettled()
	case len(status.Leftovers) > 0:
		o.Unfinished = append(o.Unfinished, number)
		o.Reason = status.Leftovers[0].String()
	case !status.IsClean():
		o.Expiring = append(o.Expiring, number)
	}
}

// String says in one line what is left.
func (o Overview) String() string {
	if o.Count == 0 && o.Problem != "" {
		return "unknown: " + o.Problem
	}
	if o.Count == 0 {
		return "none in the topics that you may read"
	}

	var facts []string
	if len(o.Unfinished) > 0 {
		facts = append(facts, fmt.Sprintf("not finished: %s (%s)", nameErasures(o.Unfinished), o.Reason))
	}
	if len(o.Unknown) > 0 {
		facts = append(facts, fmt.Sprintf("unknown: %s (%s)", nameErasures(o.Unknown), o.Problem))
	}
	if len(facts) == 0 {
		facts = append(facts, "finished: "+plural.Count(o.Count, "erasure")+" in the topics that you may read")
	}
	if len(o.Expiring) > 0 {
		facts = append(facts, "older copies have yet to expire for "+nameErasures(o.Expiring))
	}
	return strings.Join(facts, "; ")
}

// nameErasures names the newest few of some erasures.
func nameErasures(numbers []uint64) string {
	var names []string
	for _, number := range slices.Backward(numbers) {
		names = append(names, strconv.FormatUint(number, 10))
	}

	if len(names) == 1 {
		return "erasure " + names[0]
	}
	return "erasures " + FirstFew(names)
}
