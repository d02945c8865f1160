package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestInitProducerID(t *testing.T) {
	n := newTestNode(t, 1, nil)
	seen := map[int64]bool{}
	c := apitest.Dial(t, n.Addr)
	defer c.Close()
	for range metadata.ProducerIDBlock + 10 {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.SetVersion(4)
		got := c.Request(t, req).(*kmsg.InitProducerIDResponse)
		if got.ErrorCode != 0 || got.ProducerEpoch != 0 || seen[got.ProducerID] {
			t.Fatalf("%+v, seen before: %v", got, seen[got.ProducerID])
		}
		seen[got.ProducerID] = true
	}
}
