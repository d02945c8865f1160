package server

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Clients take a code that is newer than their request as fatal.
func TestOldVersionsGetCodesThatTheyKnow(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"delete.topic.enable": "false"})
	topic := n.topic(t, "t", 1, nil)
	n.cluster.partition("t", 0).set(func(p *fakePartition) { p.failed = errors.New("the disk failed") })
	fetch := func(version int16) int16 {
		return n.call(t, fetchRequest(version, fetchTopicOf("t", topic.ID, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode
	}
	produce := func(version int16) int16 {
		req := produceRequest("t", 0, batchOf(1))
		req.Version = version
		return n.produceOne(t, req).ErrorCode
	}
	remove := func(version int16) int16 {
		return n.call(t, &kmsg.DeleteTopicsRequest{Version: version, TopicNames: []string{"t"}}).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode
	}
	for name, row := range map[string]struct {
		got  int16
		want *kerr.Error
	}{
		"Fetch 5": {fetch(5), kerr.NotLeaderForPartition}, "Fetch 6": {fetch(6), kerr.KafkaStorageError},
		"Produce 3": {produce(3), kerr.NotLeaderForPartition}, "Produce 4": {produce(4), kerr.KafkaStorageError},
		"DeleteTopics 2": {remove(2), kerr.InvalidRequest}, "DeleteTopics 3": {remove(3), kerr.TopicDeletionDisabled},
	} {
		if row.got != row.want.Code {
			t.Errorf("%s: %v, want %s", name, kerr.ErrorForCode(row.got), row.want.Message)
		}
	}
}
