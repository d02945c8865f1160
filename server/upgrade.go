package server

import (
	"context"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// finalizeRetry is the pause after the leader has rejected a finalization, as it does while a
// broker is away.
const finalizeRetry = time.Second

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
