package live

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/ops/resources"
)

func TestALargeTopicIsCreatedAlone(t *testing.T) {
	var changes []plan.Change
	for _, partitions := range []int{1, 500, 501, 9000, 1, 1} {
		changes = append(changes, plan.Change{Operation: plan.CreateTopic{Topic: resources.NewTopic{Partitions: partitions}}})
	}

	var sizes []int
	for batch := range batches(changes) {
		sizes = append(sizes, len(batch))
	}
	if want := []int{2, 1, 1, 2}; !slices.Equal(sizes, want) {
		t.Errorf("the requests have %v topics, want %v", sizes, want)
	}
}
