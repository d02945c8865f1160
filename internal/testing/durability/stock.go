package durability

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// StockTarget returns a target for [Load.StockCrowd]. Each producer sends 2.5 MB a second.
func StockTarget(topic string, partitions int32) Target {
	return Target{Topic: topic, Partitions: partitions, ValueBytes: 1024, Rate: 2500, Stock: true}
}

// StockCrowd starts the clients of an ordinary application: two producers, a reader, and a group of
// two. Only its commits are more frequent, ten a second, so that every fault overlaps some.
func (l *Load) StockCrowd(group string) (*Crowd, error) {
	reader, err := l.Reader("the reader", false)
	if err != nil {
		return nil, err
	}

	members, err := l.Group(group, 2)
	if err != nil {
		return nil, err
	}
	return &Crowd{Readers: []*Reader{reader}, Group: members}, errors.Join(l.Producer(), l.Producer())
}

// A Gap is the longest time in which some partition did nothing for one kind of client.
type Gap struct {
	Clients string
	Longest time.Duration
}

// CrowdGaps has a gap for each kind of client in a crowd.
type CrowdGaps []Gap

// TakeGaps waits until every partition has served every kind of client again, and returns the gaps
// since it was last called.
func (l *Load) TakeGaps(ctx context.Context, crowd *Crowd) (CrowdGaps, error) {
	kinds := []struct {
		clients string
		gaps    *Gaps
	}{
		{"producers", l.gaps},
		{"reader", crowd.Readers[0].Given},
		{"group", crowd.Group.Given},
		{"commits", crowd.Group.Commits},
	}

	now := time.Now()
	var taken CrowdGaps
	for _, kind := range kinds {
		_, quiet := kind.gaps.WaitResumed(ctx, now)
		if len(quiet) > 0 {
			return nil, fmt.Errorf("the partitions %v do nothing more for the %s", quiet, kind.clients)
		}
		taken = append(taken, Gap{kind.clients, kind.gaps.TakeRecent().Round(time.Millisecond)})
	}
	return taken, nil
}

// Check returns an error if a gap is above a limit.
func (gaps CrowdGaps) Check(limit time.Duration) error {
	for _, gap := range gaps {
		if gap.Longest > limit {
			return fmt.Errorf("a gap is above %v: %s", limit, gaps)
		}
	}
	return nil
}

// String lists the gaps on one line.
func (gaps CrowdGaps) String() string {
	var texts []string
	for _, gap := range gaps {
		texts = append(texts, fmt.Sprintf("%s %v", gap.Clients, gap.Longest))
	}
	return strings.Join(texts, ", ")
}
