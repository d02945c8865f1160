package monitoring

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/server/internal/groups"
)

// A group's series come from its coordinator alone.

const (
	// maxGroupLabel is the longest name, in bytes, that is a label as it is.
	maxGroupLabel = 200
)

// groupLabel makes a label of a group id, which may be 32 KiB of any bytes. An id that had to be
// changed ends in an ellipsis and a hash. Ids that contain an ellipsis get those too, so that no
// client can choose another group's label.
func groupLabel(id string) string {
	if len(id) <= maxGroupLabel && utf8.ValidString(id) && !strings.Contains(id, "…") {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%s…%x", strings.ToValidUTF8(id[:min(len(id), maxGroupLabel)], "?"), sum[:16])
}

// exportedGroups returns the groups that get series, and how many do not. Groups with members go
// first, because abandoned ones pile up.
func (b brokerMetrics) exportedGroups() (exported []groups.Summary, dropped int) {
	return b.limitGroups(b.Groups.Summaries())
}

func (b brokerMetrics) limitGroups(all []groups.Summary) (exported []groups.Summary, dropped int) {
	slices.SortFunc(all, func(x, y groups.Summary) int {
		return cmp.Or(cmp.Compare(min(y.Members, 1), min(x.Members, 1)), cmp.Compare(x.ID, y.ID))
	})
	n := min(len(all), b.MaxNames)
	return all[:n], len(all) - n
}

func (b brokerMetrics) groupMetrics(s *sample) {
	exported, dropped := b.exportedGroups()
	s.dropped += 2 * dropped
	for _, g := range exported {
		label := groupLabel(g.ID)
		s.gauge("consumer_group_members", "Members of a group that this broker coordinates.", int64(g.Members), "group", label)
		s.counter("consumer_group_rebalances_total", "Generations of a group that have begun at this coordinator.", g.Rebalances, "group", label)
	}
}
