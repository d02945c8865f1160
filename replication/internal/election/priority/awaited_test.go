package priority

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

func TestPeersAreServedAsTheyBeganToWait(t *testing.T) {
	o := NewOrder(func(segment.TopicID) bool { return false })
	first, second, other := transport.GroupID{Partition: 3}, transport.GroupID{Partition: 2}, transport.GroupID{Partition: 1}
	o.Await(first)
	o.Await(second)
	o.Await(first)

	got := []transport.GroupID{other, second, first}
	o.Sort(got)
	if !slices.Equal(got, []transport.GroupID{first, second, other}) {
		t.Errorf("the order is %v", got)
	}
}
