package ops

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// QueueStartRequest returns a fetch of no records, for the leader of some partitions. It gives a queue
// a start offset in those that lack one, and changes nothing in the others. Without topics, it only
// checks that the caller may read the group.
func QueueStartRequest(group string, topics ...kmsg.ShareFetchRequestTopic) *kmsg.ShareFetchRequest {
	request := &kmsg.ShareFetchRequest{GroupID: &group, MemberID: new("start"), ShareSessionEpoch: -1, Topics: topics}
	request.UnknownTags.Set(tags.Sessionless, []byte{1})
	return request
}
