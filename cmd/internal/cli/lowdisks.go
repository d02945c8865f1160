package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server/admin"
)

const hintSpace = "writes go on by themselves when there is space: enlarge the volume, shorten retention, or see: millrace topic trim --help"

// lowDisk is a broker that refuses records for lack of space.
type lowDisk struct {
	Node   int32  `json:"node"`
	Detail string `json:"detail"`
}

// String is a line for people.
func (d lowDisk) String() string {
	return fmt.Sprintf("the disk of broker %d is full: %s", d.Node, d.Detail)
}

func toLowDisk(d admin.FullDisk) lowDisk { return lowDisk{d.Broker, d.Detail} }

// blameDisk names a full disk in the error of a producer: franz-go keeps only the code of a
// refusal that it retries.
func blameDisk(ctx context.Context, c *client.Client, err error) error {
	if !errors.Is(err, kerr.KafkaStorageError) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	brokers, _ := c.Admin().Kadm().ListBrokers(ctx) // without them the error stays as it is
	if low := service(c).DiskFaults(ctx, brokers.NodeIDs()).Full; len(low) > 0 {
		return advise(fmt.Errorf("%v; %w", toLowDisk(low[0]), err), hintSpace)
	}
	return err
}
