package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
)

// blameDisk names a full disk in the error of a producer: franz-go keeps only the code of a
// refusal that it retries.
func blameDisk(ctx context.Context, c *client.Client, err error) error {
	if !errors.Is(err, kerr.KafkaStorageError) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probe.Timeout)
	defer cancel()
	brokers, _ := c.Admin().Kadm().ListBrokers(ctx) // without them the error stays as it is
	if low := app.Service(c).DiskFaults(ctx, brokers.NodeIDs()).Full; len(low) > 0 {
		return app.Advise(fmt.Errorf("%v; %w", probe.ToLowDisk(low[0]), err), probe.HintSpace)
	}
	return err
}
