package server

import "testing"

// TestSmallBatchLetsGoOfItsRequest (docs/internals/raft.md#adapters): the log keeps recent batches
// in memory, and counts their own bytes. One that is a small part of its request must not keep all
// of it.
func TestSmallBatchLetsGoOfItsRequest(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
	for name, row := range map[string]struct {
		others int // bytes of the request beside the batch
		copied bool
	}{"small part": {10_000, true}, "most of it": {10, false}} {
		batch := batchOf(1)
		request := append(batch[:len(batch):len(batch)], make([]byte, row.others)...)
		item := &produceItem{topic: topic, frame: request[:len(batch)]}
		p := &producing{node: n.node, size: len(request)}
		if p.prepareItem(t.Context(), item); item.failure != nil {
			t.Fatal(item.failure)
		}
		request[0] ^= 1
		if copied := item.frame[0] != request[0]; copied != row.copied {
			t.Errorf("%s: copied: %t", name, copied)
		}
	}
}
