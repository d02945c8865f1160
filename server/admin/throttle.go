package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

const (
	// NoThrottle, as a rate, removes the throttle.
	NoThrottle int64 = rules.NoThrottle
	// MinThrottle is the lowest rate that brokers enforce, in bytes per second: 64 KiB.
	MinThrottle int64 = rules.MinThrottle
)

func checkThrottle(rate int64) error {
	if rate < MinThrottle && rate != NoThrottle {
		return fmt.Errorf("a throttle of %d bytes per second: want at least %d, or NoThrottle", rate, MinThrottle)
	}
	return nil
}

// SetThrottle limits the rate at which each broker copies replicas, in bytes per second. The rate
// is at least [MinThrottle], or [NoThrottle].
func (s *Service) SetThrottle(ctx context.Context, rate int64) error {
	if err := checkThrottle(rate); err != nil {
		return err
	}
	var configs []kmsg.IncrementalAlterConfigsRequestResourceConfig
	for _, key := range []string{protocol.LeaderRateKey, protocol.FollowerRateKey} {
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}
		if rate != NoThrottle {
			config.Op, config.Value = kmsg.IncrementalAlterConfigOpSet, new(strconv.FormatInt(rate, 10))
		}
		configs = append(configs, config)
	}
	const op = "throttle the copies"
	rejection, err := s.alterBroker(ctx, "", false, configs...)
	switch {
	case err != nil:
		return failed(op, err)
	case rejection != nil:
		return rejected(op, "", rejection.ErrorCode, rejection.ErrorMessage)
	}
	return nil
}

// throttle returns the rate that was set dynamically for a broker, or 0 if none is known.
func (s *Service) throttle(ctx context.Context, broker Broker) int64 {
	response, err := describeConfigRequest(protocol.LeaderRateKey, broker).RequestWith(ctx, s.to(broker.ID))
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

// BytesLeft estimates how many bytes the moves still have to copy: what each new replica holds less
// than the largest old one. known is false if no broker with an old replica responds. A new replica
// on a broker that does not respond counts as empty.
//
// It asks every broker involved and may take two seconds, so call it only to show the result.
func (s *Service) BytesLeft(ctx context.Context, moves []Move) (left int64, known bool) {
	sizes := s.replicaSizes(ctx, moves)
	for _, m := range moves {
		var largest int64
		for _, broker := range m.From {
			if held, responded := sizes[broker]; responded {
				known, largest = true, max(largest, held[m.id()])
			}
		}
		for _, broker := range m.To {
			if held, responded := sizes[broker]; responded || !slices.Contains(m.From, broker) {
				left += max(0, largest-held[m.id()])
			}
		}
	}
	return left, known
}

// replicaSizes returns the sizes of the moves' replicas, for each broker that responds.
func (s *Service) replicaSizes(ctx context.Context, moves []Move) map[int32]map[partitionID]int64 {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	brokers, _, err := s.describeCluster(ctx)
	if err != nil {
		return nil
	}
	var involved []int32
	partitions := map[string][]int32{}
	for _, m := range moves {
		partitions[m.Topic] = append(partitions[m.Topic], m.Partition)
		involved = append(append(involved, m.From...), m.To...)
	}
	var topics []kmsg.DescribeLogDirsRequestTopic
	for topic, numbers := range partitions {
		topics = append(topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: numbers})
	}
	slices.Sort(involved)
	involved = slices.DeleteFunc(slices.Compact(involved), brokers.down) // each would cost probeTimeout
	sizes := map[int32]map[partitionID]int64{}
	described, _ := s.describeLogDirs(ctx, involved, topics)
	for broker, dirs := range described {
		sizes[broker] = map[partitionID]int64{}
		for _, dir := range dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					sizes[broker][partitionID{t.Topic, p.Partition}] = p.Size
				}
			}
		}
	}
	return sizes
}
