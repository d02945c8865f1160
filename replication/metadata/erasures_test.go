package metadata

import (
	"bytes"
	"slices"
	"testing"

	"github.com/millrace/millrace/segment"
)

// orderFor returns an order for the first partition of a topic.
func orderFor(topic *Topic, id uint64, offsets ...segment.Offset) *OrderErasure {
	return &OrderErasure{ID: id, Topics: []ErasedTopic{{ID: topic.ID, Name: topic.Name, Partitions: []ErasedPartition{{End: 10, Term: 1, Offsets: offsets}}}}}
}

func TestTheListOfErasures(t *testing.T) {
	m := trio(t)
	m.want(OK, create("a", 1, 1, 2, 3))
	topic, _ := m.View().TopicNamed("a")

	m.want(LevelTooLow, orderFor(topic, 7))
	m.want(OK, &SetLevel{Level: SafeDefaultsLevel})

	second := orderFor(topic, 5)
	second.Erasure = 1
	for _, order := range []*OrderErasure{orderFor(topic, 7), second, orderFor(topic, 7), orderFor(topic, 6)} {
		m.want(OK, order)
	}

	m.want(Malformed, orderFor(topic, 8, 3, 2))
	m.want(Malformed, orderFor(topic, 8, 10))
	m.want(LimitReached, orderFor(topic, 8, make([]segment.Offset, MaxErasureEntries)...))
	m.want(OK, &DeleteTopic{ID: topic.ID})
	m.want(UnknownTopic, orderFor(topic, 8))

	if err := m.Restore(bytes.NewReader(m.bytes())); err != nil {
		t.Fatal(err)
	}

	// An id that a recovery of the metadata has lost counts as none.
	for after, want := range map[uint64][]uint64{0: {1, 1, 2}, 7: {1, 2}, 6: nil, 404: {1, 1, 2}} {
		var numbers []uint64
		for _, order := range m.View().OrdersAfter(after, topic.ID, 0) {
			numbers = append(numbers, order.Erasure)
		}
		if !slices.Equal(numbers, want) {
			t.Errorf("the orders after %d are of the erasures %v, want %v", after, numbers, want)
		}
	}
}

func TestADeferredOrderJoinsTheListWhenItIsReleased(t *testing.T) {
	m := trio(t)
	m.want(OK, create("a", 1, 1, 2, 3))
	m.want(OK, &SetLevel{Level: SafeDefaultsLevel})
	topic, _ := m.View().TopicNamed("a")

	wantList := func(want ...uint64) {
		t.Helper()
		if err := m.Restore(bytes.NewReader(m.bytes())); err != nil {
			t.Fatal(err)
		}

		var ids []uint64
		for _, order := range m.View().OrdersAfter(0, topic.ID, 0) {
			ids = append(ids, order.ID)
		}
		if !slices.Equal(ids, want) {
			t.Errorf("the list has the orders %v, want %v", ids, want)
		}
	}

	// Tombstones must not go unless the records before them are ordered.
	deferred := &DeferErasure{*orderFor(topic, 8, 9)}
	m.want(Malformed, deferred)
	deferred.Order.Erasure = 1
	m.want(Malformed, deferred)

	m.want(OK, orderFor(topic, 7))
	m.want(OK, deferred)
	m.want(OK, orderFor(topic, 6))
	wantList(7, 6)

	for range 2 {
		m.want(OK, &ReleaseErasure{ID: 8})
		m.want(OK, deferred)
	}
	wantList(7, 6, 8)

	released, _ := m.View().Order(8)
	if left := slices.Collect(m.View().DeferredOrders()); len(left) > 0 || released.Erasure != 1 || released.Time != deferred.Order.Time {
		t.Errorf("the released order is %+v, and %d are deferred", released, len(left))
	}
}
