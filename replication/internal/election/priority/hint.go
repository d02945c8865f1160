package priority

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	// HintName is the name of the Hint in the data directory.
	HintName = "busy.hint"
	// agePeriod is how often the reasons of an Order age, and the Hint is brought up to date.
	agePeriod = 10 * time.Second
)

// Hint is the file that tells the next start which partitions were busy, before it has opened their
// logs. It has a line "TOPICID/PARTITION" for each. A missing or damaged file only costs time.
type Hint struct {
	Order *Order
	FS    vfs.FS
	Path  string
	// Replicas returns how many replicas the node runs.
	Replicas func() int
	Logger   *slog.Logger
}

// Load tells the Order what the last process has stored.
func (h Hint) Load() {
	text, err := vfs.ReadFile(h.FS, h.Path, segment.MaxMetadataSize)
	if err != nil {
		h.Logger.Debug("the busy partitions are not known", "err", err)
		return
	}
	h.Order.note(written, parseHint(text)...)
}

// Run ages the Order and stores its changes, until ctx ends.
func (h Hint) Run(ctx context.Context) {
	stored := formatHint(h.Order.busy())
	for timeutil.Sleep(ctx, agePeriod) {
		h.Order.age()
		if h.Replicas() <= WindowSize {
			continue // so few replicas start together
		}

		text := formatHint(h.Order.busy())
		if bytes.Equal(text, stored) {
			continue
		}

		// The directory is not synced, since the older hint is good enough after a power cut.
		if err := vfs.PlaceFile(h.FS, h.Path, text); err != nil {
			h.Logger.Debug("the busy partitions were not stored", "err", err)
			continue
		}
		stored = text
	}
}

func formatHint(groups []transport.GroupID) (text []byte) {
	slices.SortFunc(groups, raftutil.CompareGroups)
	for _, group := range groups {
		text = fmt.Appendf(text, "%s/%d\n", group.Topic, group.Partition)
	}
	return text
}

// parseHint returns the groups of the lines that name one.
func parseHint(text []byte) (groups []transport.GroupID) {
	for line := range strings.FieldsSeq(string(text)) {
		id, number, _ := strings.Cut(line, "/")
		topic, topicErr := segment.ParseTopicID(id)
		partition, partitionErr := strconv.ParseInt(number, 10, 32)
		if topicErr == nil && partitionErr == nil {
			groups = append(groups, transport.GroupID{Topic: topic, Partition: int32(partition)})
		}
	}
	return groups
}
