package admin

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// Warning is something that a broker asks its operator to correct, such as a certificate that
// expires soon.
type Warning struct {
	// Broker is the broker's ID.
	Broker int32
	// Name says what kind of warning it is, for scripts.
	Name string
	// Message says what is wrong, and Hint what to do. Each is one line of text.
	Message, Hint string
	// Since is about when it began, if that is known.
	Since time.Time
	// Remedy is Hint as data.
	Remedy *Remedy
}

// Remedy says what ends a problem, in a form that a program can follow. Its String method says the same
// to people. docs/reference/health.md describes the fields.
type Remedy = tags.Remedy

// Command is one command of a [Remedy].
type Command = tags.Command

// statuses asks the given brokers at once, and returns their statuses in the same order. It omits a
// broker that does not respond within two seconds.
func (s *Service) statuses(ctx context.Context, brokers []int32) []*tags.BrokerStatus {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	all := make([]*tags.BrokerStatus, len(brokers))
	var requests sync.WaitGroup
	for i, broker := range brokers {
		requests.Go(func() { all[i], _, _ = ops.Status(ctx, s.to(broker)) })
	}
	requests.Wait()
	return slices.DeleteFunc(all, func(status *tags.BrokerStatus) bool { return status == nil })
}

// warningsOf returns the one list of the brokers' warnings.
func warningsOf(statuses []*tags.BrokerStatus) (all tags.Problems) {
	for _, status := range statuses {
		all.Add(status.Node, status.Warnings)
	}
	return all
}

// exportWarnings returns warnings in the form of Health.Warnings.
func exportWarnings(warnings tags.Problems) (all []Warning) {
	for _, w := range warnings {
		all = append(all, Warning{Broker: w.Broker, Name: w.Name, Message: w.Message, Hint: w.Hint, Since: w.Since, Remedy: w.Remedy})
	}
	return all
}
