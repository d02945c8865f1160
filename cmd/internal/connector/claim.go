package connector

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

// conflictError says that a connector's name is in use for something else. Copies with two definitions
// would share one group, and each would miss the records that the other gets.
type conflictError struct{ other connectorstatus.Report }

func (e *conflictError) Error() string {
	return fmt.Sprintf("the copy %s runs a connector of this name with another source or target; "+
		"this one starts when that has stopped, or under another name", e.other.Copy)
}

// claim makes a task active, unless a copy with another definition is. It writes before it reads, so of two
// that claim at once, at least one sees the other.
func (r *Runner) claim(ctx context.Context, t *task) error {
	// A first look keeps a waiting copy from claiming, which would hold up the restarts of the running one.
	if err := r.reportAndCompare(ctx, t); err != nil {
		return err
	}

	t.setActive(true)
	return r.reportAndCompare(ctx, t)
}

// reportAndCompare writes a report, and fails if a copy with another definition was active by then.
func (r *Runner) reportAndCompare(ctx context.Context, t *task) error {
	if err := r.reporter.report(ctx); err != nil {
		return err
	}

	connectors, err := r.reporter.read(ctx)
	if err != nil {
		return err
	}

	if other, runs := otherDefinition(t.Report(), connectors); runs {
		return &conflictError{other}
	}
	return nil
}

// otherDefinition returns a live copy that runs something else under the connector's name.
func otherDefinition(own connectorstatus.Report, connectors []connectorstatus.Connector) (other connectorstatus.Report, runs bool) {
	for _, c := range connectors {
		for _, report := range c.Copies {
			if c.Name == own.Connector && report.Active && report.Definition != own.Definition {
				return report, true
			}
		}
	}
	return connectorstatus.Report{}, false
}
