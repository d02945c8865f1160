package api

import (
	"errors"
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
)

// A message that quotes the client must fit the 16 bits that older versions have for its length.
func TestMessagesFitOlderVersions(t *testing.T) {
	n := newTestNode(t, 1, nil)
	long := strings.Repeat("€", math.MaxInt16/3)
	alter := apitest.EditRequest("", configs.OverridesKey+"="+long)
	alter.Version = 0
	altered := n.Call(t, alter).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
	created := n.Call(t, &kmsg.CreateTopicsRequest{Version: 4, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: "t", NumPartitions: 1, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: long}}},
	}}).(*kmsg.CreateTopicsResponse).Topics[0]
	if altered.ErrorCode != kerr.InvalidConfig.Code || created.ErrorCode != kerr.InvalidConfig.Code {
		t.Errorf("the codes are %d and %d", altered.ErrorCode, created.ErrorCode)
	}
	for _, message := range []*string{altered.ErrorMessage, created.ErrorMessage} {
		if message == nil || !utf8.ValidString(*message) {
			t.Errorf("the message is %.80q", apitest.Text(message))
		}
	}
}

// Every Produce response is searched for its first error code.
func TestFirstCodeOfProduceDoesNotAllocate(t *testing.T) {
	response := &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{
		{Partitions: []kmsg.ProduceResponseTopicPartition{{}, {ErrorCode: 3}, {ErrorCode: 6}}},
	}}
	var code int16
	if n := testing.AllocsPerRun(100, func() { code = apierror.FirstCode(response) }); n != 0 || code != 3 {
		t.Errorf("code %d with %v allocations", code, n)
	}
}

// Clients take a code that is newer than their request as fatal.
func TestOldVersionsGetCodesThatTheyKnow(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"delete.topic.enable": "false"})
	topic := n.Topic(t, "t", 1, nil)
	n.Cluster.Replica("t", 0).Set(func(p *apitest.Partition) { p.Failed = errors.New("the disk failed") })
	fetch := func(version int16) int16 {
		return n.Call(t, apitest.FetchRequest(version, apitest.FetchTopic("t", topic.ID, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode
	}
	produce := func(version int16) int16 {
		req := apitest.ProduceRequest("t", 0, apitest.Batch(1))
		req.Version = version
		return n.ProduceOne(t, req).ErrorCode
	}
	remove := func(version int16) int16 {
		return n.Call(t, &kmsg.DeleteTopicsRequest{Version: version, TopicNames: []string{"t"}}).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode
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
