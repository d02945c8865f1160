package cli

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/printable"
)

// byteUnits are the units in which people give bytes, those with a longer name first.
var byteUnits = []struct {
	name  string
	times float64
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"K", 1e3}, {"M", 1e6}, {"G", 1e9}, {"B", 1}, {"", 1},
}

// parseBytes reads a number of bytes such as 50MB, 1.5GiB or 1000000.
func parseBytes(text string) (int64, error) {
	for _, unit := range byteUnits {
		if len(text) < len(unit.name) || !strings.EqualFold(text[len(text)-len(unit.name):], unit.name) {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(text[:len(text)-len(unit.name)]), 64)
		if err != nil || !(n >= 0) || n*unit.times >= math.MaxInt64 {
			break
		}
		return int64(n * unit.times), nil
	}
	return 0, fmt.Errorf("%q is no number of bytes: want one such as 50MB, 1.5GiB or 1000000", text)
}

func showBytes(n int64) string { return printable.Size(n) }

// minThrottle is the lowest rate, in bytes a second, that brokers put in force.
const minThrottle = 64 << 10

// throttle is the flag --throttle of commands that move partitions.
type throttle struct {
	given bool
	rate  int64 // bytes a second; 0: none
}

// String implements pflag.Value.
func (t *throttle) String() string {
	if t.rate == 0 {
		return ""
	}
	return strconv.FormatInt(t.rate, 10)
}

// Type implements pflag.Value.
func (*throttle) Type() string { return "BYTES/s" }

// Set implements pflag.Value.
func (t *throttle) Set(text string) error {
	*t = throttle{given: true}
	if text == "none" {
		return nil
	}
	rate, err := parseBytes(strings.TrimSuffix(text, "/s"))
	if err == nil && rate == 0 {
		err = fmt.Errorf("nothing would be copied; to take a throttle back: none")
	}
	if err == nil && rate < minThrottle { // a broker would store it, and copy faster than it says
		err = fmt.Errorf("the least is %dKiB a second", minThrottle>>10)
	}
	t.rate = rate
	return err
}

func (a *app) throttleFlag(c *cobra.Command) {
	c.Flags().Var(&a.throttle, "throttle", "how fast each broker copies replicas until this is done, such as 50MB; none takes it back")
}

// Kafka's names for how fast brokers copy replicas.
const (
	leaderRateKey   = "leader.replication.throttled.rate"
	followerRateKey = "follower.replication.throttled.rate"
)

// setThrottle has all brokers copy replicas at a rate, or at their own again for 0.
func setThrottle(ctx context.Context, c *client.Client, rate int64) error {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType = kmsg.ConfigResourceTypeBroker // without a name: all
	for _, name := range []string{leaderRateKey, followerRateKey} {
		config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		config.Name, config.Op = name, kmsg.IncrementalAlterConfigOpDelete
		if rate > 0 {
			value := strconv.FormatInt(rate, 10)
			config.Op, config.Value = kmsg.IncrementalAlterConfigOpSet, &value
		}
		resource.Configs = append(resource.Configs, config)
	}
	request.Resources = append(request.Resources, resource)
	response, err := askAny(ctx, c, request)
	if err != nil {
		return fmt.Errorf("throttle the copies: %w", client.Typed(err))
	}
	for _, answer := range response.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
			return refused("throttle the copies", answer.ErrorMessage, err)
		}
	}
	return nil
}

// throttleSet is the rate at which brokers copy replicas because somebody said so, 0 if nobody
// did or it cannot be told.
func throttleSet(ctx context.Context, c *client.Client, broker int32) int64 {
	request := kmsg.NewPtrDescribeConfigsRequest()
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(broker))
	resource.ConfigNames = []string{leaderRateKey}
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(ctx, c.Kgo())
	if err != nil || len(response.Resources) != 1 || len(response.Resources[0].Configs) != 1 {
		return 0
	}
	config := response.Resources[0].Configs[0]
	if config.Value == nil || config.Source != kmsg.ConfigSourceDynamicDefaultBrokerConfig && config.Source != kmsg.ConfigSourceDynamicBrokerConfig {
		return 0
	}
	rate, _ := strconv.ParseInt(*config.Value, 10, 64)
	return rate
}

// sizesTimeout bounds how long the brokers may take to say how large replicas are, since
// moves are begun by who asks.
const sizesTimeout = 2 * time.Second

// bytesLeft is about how many bytes are still to be copied, false if that is not known: what
// each new replica holds less than the largest that there is. Brokers that do not answer are
// left out, since one that is down may be why its replicas move; a new replica on one is taken
// to hold nothing.
func bytesLeft(ctx context.Context, c *client.Client, moves []partitionMove) (left int64, known bool) {
	dirs := replicaSizes(ctx, c, moves)
	for _, m := range moves {
		most := int64(0)
		for _, broker := range m.From {
			if described, answered := dirs[broker]; answered {
				known = true
				most = max(most, sizeIn(described, m))
			}
		}
		for _, broker := range m.To {
			if described, answered := dirs[broker]; answered || !slices.Contains(m.From, broker) {
				left += max(0, most-sizeIn(described, m))
			}
		}
	}
	return left, known
}

func sizeIn(dirs kadm.DescribedLogDirs, m partitionMove) int64 {
	p, _ := dirs.LookupPartition(m.Topic, m.Partition)
	return p.Size
}

// replicaSizes asks the brokers that partitions come from and go to how large their replicas
// are. Each by itself: of all at once the client asks only those that a partition is on its way
// to, and not those that it leaves, which have all of it. And together, so that one that hangs
// does not use up the time of the others.
func replicaSizes(ctx context.Context, c *client.Client, moves []partitionMove) map[int32]kadm.DescribedLogDirs {
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	var partitions kadm.TopicsSet
	concerned := map[int32]bool{}
	for _, m := range moves {
		partitions.Add(m.Topic, m.Partition)
		for _, broker := range slices.Concat(m.From, m.To) {
			concerned[broker] = true
		}
	}
	dirs := map[int32]kadm.DescribedLogDirs{}
	cluster, err := describeCluster(ctx, c)
	if err != nil {
		return dirs
	}
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, b := range cluster.Brokers {
		if b.IsFenced || !concerned[b.NodeID] { // what is known to be down would cost sizesTimeout each time
			continue
		}
		asked.Go(func() {
			described, err := c.Admin().Kadm().DescribeBrokerLogDirs(ctx, b.NodeID, partitions)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				dirs[b.NodeID] = described
			}
		})
	}
	asked.Wait()
	return dirs
}
