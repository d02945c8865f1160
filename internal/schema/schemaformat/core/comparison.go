package core

import (
	"fmt"
	"slices"
)

// Limits on one comparison.
const (
	MaxSteps   = 1_000_000
	MaxReasons = 20
)

// Comparison counts the steps of comparing two schemas, and collects why they are incompatible.
type Comparison struct {
	steps   int
	reasons []string
}

// Step counts n steps, and reports whether the comparison may go on.
func (c *Comparison) Step(n int) bool {
	if c.steps <= MaxSteps {
		c.steps += min(n, MaxSteps+1)
	}
	return c.steps <= MaxSteps
}

// OutOfSteps reports whether the comparison was cut short.
func (c *Comparison) OutOfSteps() bool { return c.steps > MaxSteps }

// Addf records a reason, unless it is known or there are MaxReasons already.
func (c *Comparison) Addf(format string, args ...any) {
	if len(c.reasons) == MaxReasons {
		return
	}
	if reason := fmt.Sprintf(format, args...); !slices.Contains(c.reasons, reason) {
		c.reasons = append(c.reasons, reason)
	}
}

// Reasons returns the result. A comparison that ran out of steps has that as its only reason.
func (c *Comparison) Reasons() []string {
	if c.OutOfSteps() {
		return []string{"comparing the reader's schema with the writer's schema takes more than " +
			"a million steps; simplify them, or set the compatibility level to NONE"}
	}
	return c.reasons
}

// Pairs is a queue that takes each pair of a reader's and a writer's type once, so that a
// comparison of recursive types ends and needs no deep stack.
type Pairs[T comparable] struct {
	seen  map[[2]T]bool
	queue [][2]T
}

// Add queues a pair, unless it was added before.
func (p *Pairs[T]) Add(reader, writer T) {
	if p.seen == nil {
		p.seen = map[[2]T]bool{}
	}
	if pair := [2]T{reader, writer}; !p.seen[pair] {
		p.seen[pair] = true
		p.queue = append(p.queue, pair)
	}
}

// Each calls visit for every pair, including those that visit adds.
func (p *Pairs[T]) Each(visit func(reader, writer T)) {
	for i := 0; i < len(p.queue); i++ {
		visit(p.queue[i][0], p.queue[i][1])
	}
}
