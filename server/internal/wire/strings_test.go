package wire

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestResponseThatQuotesAnOverlongNameIsCut(t *testing.T) {
	name := strings.Repeat("é", MaxStringBytes)
	want := strings.Repeat("é", MaxStringBytes/2)

	for _, version := range []int16{4, 7} { // lengths in two bytes, and as varints
		response := &kmsg.CreateTopicsResponse{Topics: []kmsg.CreateTopicsResponseTopic{
			{Topic: name, ErrorCode: kerr.InvalidTopicException.Code, ErrorMessage: new(name)},
			{Topic: "orders"},
		}}
		frame := EncodeResponse(Header{Key: int16(kmsg.CreateTopics), Version: version}, response)
		header := AppendResponseHeader(nil, 0, response.IsFlexible())

		read := kmsg.CreateTopicsResponse{Version: version}
		err := read.ReadFrom(frame[len(header):])
		if err != nil {
			t.Fatalf("version %d: %v", version, err)
		}

		refused := read.Topics[0]
		if refused.Topic != want || *refused.ErrorMessage != want || refused.ErrorCode != kerr.InvalidTopicException.Code {
			t.Errorf("version %d: code %d, a name of %d bytes and a message of %d", version, refused.ErrorCode, len(refused.Topic), len(*refused.ErrorMessage))
		}
		if read.Topics[1].Topic != "orders" {
			t.Errorf("version %d: the second topic is %.40q", version, read.Topics[1].Topic)
		}
	}
}
