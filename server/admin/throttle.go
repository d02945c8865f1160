package admin

import (
	"context"
	"fmt"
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
	described, err := brokersConfig(protocol.LeaderRateKey, broker).Ask(ctx, s.to(broker.ID))
	if err != nil || len(described) != 1 || len(described[0].Configs) != 1 {
		return 0
	}
	config := described[0].Configs[0]
	if config.Value == nil || config.Source != kmsg.ConfigSourceDynamicDefaultBrokerConfig && config.Source != kmsg.ConfigSourceDynamicBrokerConfig {
		return 0
	}
	rate, _ := strconv.ParseInt(*config.Value, 10, 64)
	return rate
}
