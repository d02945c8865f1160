package cli

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server/admin"
)

// hintDamage says what to do about a damaged replica.
const hintDamage = "it heals by itself, given free space and a running broker with a sound copy; if there is none, read on behind it (consume -o, group seek), or see: millrace topic trim --help"

const (
	// damageLook is after how long a consumer first asks for damage; it doubles up to damageLookMost.
	damageLook     = 2 * time.Second
	damageLookMost = time.Minute
)

// damagedReplica is the JSON of an admin.CorruptReplica.
type damagedReplica struct {
	Node      int32  `json:"node"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Detail    string `json:"detail"`
}

// String is a line for people.
func (d damagedReplica) String() string {
	return fmt.Sprintf("partition %d of %s is damaged on broker %d: %s", d.Partition, d.Topic, d.Node, d.Detail)
}

func toDamagedReplica(r admin.CorruptReplica) damagedReplica {
	return damagedReplica{r.Broker, r.Topic, r.Partition, r.Detail}
}

// watchDamage tells, once, of damage on the leader of a partition that is read. The client retries
// a fetch that meets it, rightly, and without a word.
func (o *consumeOptions) watchDamage(ctx context.Context, c *client.Client) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for pause := damageLook; ; pause = min(2*pause, damageLookMost) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}
			if !mayDescribeCluster(ctx, c) {
				return
			}
			topics := o.topics.all()
			m, _ := c.Admin().Kadm().Metadata(ctx, topics...) // without it nobody is asked
			for _, d := range service(c).DiskFaults(ctx, m.Brokers.NodeIDs()).Corrupt {
				read := slices.Contains(topics, d.Topic) && (len(o.partitions) == 0 || slices.Contains(o.partitions, d.Partition))
				if read && m.Topics[d.Topic].Partitions[d.Partition].Leader == d.Broker {
					fmt.Fprintf(o.app.Err, "note: %v\nnote: reading waits at damaged records; %s\n", toDamagedReplica(d), hintDamage)
					return
				}
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// mayDescribeCluster reports false if a broker says that the client may not. Unlike an attempt, the
// question leaves no denial in the brokers' logs, the audit and acl suggest.
func mayDescribeCluster(ctx context.Context, c *client.Client) bool {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	response, err := request.RequestWith(ctx, c.Kgo())
	if err != nil || response.ErrorCode != 0 {
		return true
	}
	operations := response.ClusterAuthorizedOperations // negative if they are not told
	return operations < 0 || operations&(1<<kmsg.ACLOperationDescribe) != 0
}
