package client_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
)

// positionOfFormat1 is that of a table with the rows a=2 and b=1, whose source had "a b a" at storedTime.
// Users have such tables, so every later build must go on from this text.
const positionOfFormat1 = `{"format":1,"group":"counter","version":"2","remark":"kept","rows":2,"checksum":3757769140,
 "sources":{"SOURCE":{"id":"HTC4_sY5JCBENhz58xXESg","partitions":[{"next":3,"last":{"offset":2,"crc":1745829290},"backlog":4}]}}}`

var storedTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func TestAProjectionGoesOnFromATableOfFormat1(t *testing.T) {
	loads := make(chan client.ProjectionEvent, 1)
	noteFirstLoad := func(event client.ProjectionEvent) {
		if event.Loaded && len(loads) == 0 {
			loads <- event
		}
	}

	p := newWordCount(t, 1, client.WithHooks(client.Hooks{Projected: noteFirstLoad}))
	p.source += "-restored"
	restored := map[string]string{"millrace.origin.id": "HTC4_sY5JCBENhz58xXESg"}
	p.must(p.client.Admin().Create(limited(t), client.TopicSpec{Name: p.source, Partitions: 1, Configs: restored}))

	p.sentAt = storedTime
	p.sendAgain("a b a c")

	compacted := map[string]string{"cleanup.policy": "compact"}
	p.must(p.client.Admin().Create(limited(t), client.TopicSpec{Name: p.table, Partitions: 1, Configs: compacted}))
	p.writeAsProjection("b", "1", []byte{})
	p.writeAsProjection("a", "2", []byte(strings.Replace(positionOfFormat1, "SOURCE", p.source, 1)))

	p.catchUp(map[string]int{"a": 2, "b": 1, "c": 1}, client.Version("2"))
	if loaded := <-loads; loaded.Rows != 2 || loaded.Remark != "kept" || loaded.Rewound != nil {
		t.Errorf("the load is %+v, want both rows and the remark", loaded)
	}
}
