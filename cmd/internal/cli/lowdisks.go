package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server"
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

// lowDisks asks brokers about their volumes. Of one that does not answer nothing is said.
func lowDisks(ctx context.Context, c *client.Client, brokers []int32) (low []lowDisk) {
	askVolumes(ctx, c, brokers, server.LowSpaceTag, func(node int32, content []byte) {
		low = append(low, lowDisk{node, string(content)})
	})
	return low
}

// askVolumes tells of each broker that has a tagged field on its directory.
func askVolumes(ctx context.Context, c *client.Client, brokers []int32, wanted uint32, tell func(node int32, content []byte)) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for _, node := range brokers {
		request := kmsg.NewPtrDescribeLogDirsRequest()
		request.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would be all
		answer, err := request.RequestWith(ctx, c.Kgo().Broker(int(node)))
		if err != nil {
			continue
		}
		for _, dir := range answer.Dirs {
			dir.UnknownTags.Each(func(tag uint32, content []byte) {
				if tag == wanted {
					tell(node, content)
				}
			})
		}
	}
}

// blameDisk names a full disk in the error of a producer: franz-go keeps only the code of a
// refusal that it retries.
func blameDisk(ctx context.Context, c *client.Client, err error) error {
	if !errors.Is(err, kerr.KafkaStorageError) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	brokers, _ := c.Admin().Kadm().ListBrokers(ctx) // without them the error stays as it is
	if low := lowDisks(ctx, c, brokers.NodeIDs()); len(low) > 0 {
		return advise(fmt.Errorf("%v; %w", low[0], err), hintSpace)
	}
	return err
}
