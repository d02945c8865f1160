package debug

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/doctor"
)

// groups finds the groups that have left work undone, and the queues that are held up.
func (o *doctorOptions) groups(ctx context.Context, route doctor.Route) (found []doctor.Finding, err error) {
	err = requestVia(ctx, o.app, route, func(ctx context.Context, c *client.Client) error {
		lags, err := c.Admin().LagInRecords(ctx)
		found = nil
		for _, g := range lags {
			if err = cmp.Or(err, g.Err); g.Queue.Problem != "" {
				found = append(found, doctor.Finding{Message: fmt.Sprintf("queue %q is held up", g.Name), Hint: g.Queue.Problem})
			}
			found = append(found, probe.Losses(ctx, o.app, c, g)...)
		}
		return err
	})
	if err != nil {
		err = errors.New(app.OneLine(err))
	}
	return found, err
}
