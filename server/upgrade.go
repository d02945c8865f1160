package server

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// finalizeRetry is the pause after the leader has rejected a finalization, as it does while a
// broker is away.
const finalizeRetry = time.Second

// checkVersion rejects a version that names its levels, and lacks the one from which a broker serves.
func (c *Config) checkVersion() error {
	release, highest := metadata.SplitVersion(c.Version)
	if release != c.Version && highest < metadata.MinLevel {
		return fmt.Errorf("version %q: a broker serves only from cluster level %d on", c.Version, metadata.MinLevel)
	}
	return nil
}

// checkUpgradeWithout rejects the ids that cannot be those of another broker.
func (c *Config) checkUpgradeWithout() error {
	for _, node := range c.UpgradeWithout {
		switch {
		case node < 0:
			return fmt.Errorf("--upgrade-without %d: want the id of a broker, 0 or more", node)
		case node == c.NodeID:
			return fmt.Errorf("--upgrade-without %d names this broker: remove the flag, since the broker is not gone", node)
		}
	}
	return nil
}

// goneBrokers returns Config.UpgradeWithout as the replication layer takes it.
func (c *Config) goneBrokers() (nodes []metadata.NodeID) {
	for _, node := range c.UpgradeWithout {
		nodes = append(nodes, metadata.NodeID(node))
	}
	return nodes
}

// finalizeUpgrades implements [Config.FinalizeUpgrades]. It runs until ctx ends.
func (b *Broker) finalizeUpgrades(ctx context.Context) {
	meta := b.host.Meta()
	changed := make(chan struct{}, 1)
	defer meta.Watch(changed)()
	for {
		wake, retry := changed, (<-chan time.Time)(nil)
		if view := meta.View(); commonLevel(view) > view.TargetLevel() && view.Founders() == 0 {
			if _, _, err := meta.Change(ctx, &metadata.SetLevel{Level: commonLevel(view)}); err != nil {
				b.config.Logger.Debug("the upgrade is not finalized yet", "err", err)
				wake, retry = nil, time.After(finalizeRetry)
			}
		}
		select {
		case <-wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// commonLevel returns the highest level that this build and all registered brokers support, or 0
// if no broker is registered.
func commonLevel(view *metadata.View) metadata.Level {
	if view.BrokerCount() == 0 {
		return 0
	}
	level := metadata.NewestLevel
	for broker := range view.Brokers() {
		_, highest := metadata.SplitVersion(broker.Version)
		level = min(level, highest)
	}
	return level
}
