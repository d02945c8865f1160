package metrics

import (
	"maps"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

func TestMetersDoNotAllocate(t *testing.T) {
	m, topic := New(map[int16]string{0: "Produce"}), &metadata.Topic{ID: segment.TopicID{1}}
	if n := testing.AllocsPerRun(100, func() {
		m.Responded(0, 0, time.Millisecond, false)
		m.Produced(topic, &segment.Header{NumRecords: 1})
		m.Fetched(topic, 1)
		m.Committed(time.Millisecond)
	}); n != 0 {
		t.Errorf("%v allocations a request", n)
	}
}

func TestRequestsAreCountedByError(t *testing.T) {
	m := New(map[int16]string{0: "Produce"})
	if got := m.APIs()[0]; got.Durations != nil || !maps.Equal(got.ByError, map[string]int64{"NONE": 0}) {
		t.Errorf("before any request: %+v", got)
	}
	for _, code := range []int16{-1, 3, 3} {
		m.Responded(0, code, 0, false)
	}
	m.Responded(0, 0, 0, true)
	m.Responded(99, 0, 0, false) // no such API
	want := map[string]int64{"NONE": 0, "UNKNOWN_SERVER_ERROR": 1, "UNKNOWN_TOPIC_OR_PARTITION": 2, "CONNECTION_CLOSED": 1}
	if got := m.APIs(); len(got) != 1 || got[0].Durations == nil || !maps.Equal(got[0].ByError, want) {
		t.Errorf("got %+v, want %v", got, want)
	}
}
