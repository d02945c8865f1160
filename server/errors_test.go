package server

import (
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/configs"
)

// A message that quotes the client must fit the 16 bits that older versions have for its length.
func TestMessagesFitOlderVersions(t *testing.T) {
	n := newTestNode(t, 1, nil)
	long := strings.Repeat("€", math.MaxInt16/3)
	alter := editRequest("", configs.OverridesKey+"="+long)
	alter.Version = 0
	altered := n.call(t, alter).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
	created := n.call(t, &kmsg.CreateTopicsRequest{Version: 4, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: "t", NumPartitions: 1, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: long}}},
	}}).(*kmsg.CreateTopicsResponse).Topics[0]
	if altered.ErrorCode != kerr.InvalidConfig.Code || created.ErrorCode != kerr.InvalidConfig.Code {
		t.Errorf("the codes are %d and %d", altered.ErrorCode, created.ErrorCode)
	}
	for _, message := range []*string{altered.ErrorMessage, created.ErrorMessage} {
		if message == nil || !utf8.ValidString(*message) {
			t.Errorf("the message is %.80q", strOf(message))
		}
	}
}

// Every Produce response is searched for its first error code.
func TestFirstCodeOfProduceDoesNotAllocate(t *testing.T) {
	response := &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{
		{Partitions: []kmsg.ProduceResponseTopicPartition{{}, {ErrorCode: 3}, {ErrorCode: 6}}},
	}}
	var code int16
	if n := testing.AllocsPerRun(100, func() { code = firstCode(response) }); n != 0 || code != 3 {
		t.Errorf("code %d with %v allocations", code, n)
	}
}
