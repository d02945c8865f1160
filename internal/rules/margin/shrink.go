package margin

import (
	"fmt"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// CheckShrink rejects lowering a partition's replicas below its topic's own min.insync.replicas. A write
// never needs more replicas than there are, so it would be acknowledged with fewer copies than were asked for.
func CheckShrink(topic string, minInSync, before, after int) error {
	if after >= min(before, minInSync) {
		return nil
	}

	setting := fmt.Sprintf("%s=%d", protocol.MinInSyncKey, after)
	lower := tags.WithOperands([]string{"topic", "alter"}, []string{topic}, "--set", setting)
	return fmt.Errorf("the topic's %s asks for %d copies of each record, but the partition would have only %d; "+
		"if that is enough, first run: %s", protocol.MinInSyncKey, minInSync, after, lower)
}
