package requeue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
)

// reply is what a fake leader does with a request. With the zero value it ignores the tags.
type reply struct {
	outcome       tags.RedriveOutcome // of every Original
	code, ofWhole *kerr.Error
	lost          bool
}

// fakeCluster has the topic "jobs", whose partitions 0 and 1 are led by the brokers of those numbers.
type fakeCluster struct {
	mu      sync.Mutex
	replies []reply // the last one is repeated
	sizes   map[int32][]int
}

func newCluster(replies ...reply) *fakeCluster {
	return &fakeCluster{replies: replies, sizes: map[int32][]int{}}
}

func (c *fakeCluster) Request(_ context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	response := &kmsg.MetadataResponse{}
	for _, asked := range request.(*kmsg.MetadataRequest).Topics {
		topic := kmsg.MetadataResponseTopic{Topic: asked.Topic}
		switch *asked.Topic {
		case "jobs":
			topic.Partitions = []kmsg.MetadataResponseTopicPartition{{Partition: 0, Leader: 0}, {Partition: 1, Leader: 1}}
		case "secret":
			topic.ErrorCode = kerr.TopicAuthorizationFailed.Code
		default:
			topic.ErrorCode = kerr.UnknownTopicOrPartition.Code
		}
		response.Topics = append(response.Topics, topic)
	}
	return response, 0, nil
}

func (c *fakeCluster) RequestBroker(_ context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.replies[0]
	if len(c.replies) > 1 {
		c.replies = c.replies[1:]
	}
	if r.lost {
		return nil, io.ErrUnexpectedEOF
	}
	if r.ofWhole != nil {
		return &kmsg.ShareAcknowledgeResponse{ErrorCode: r.ofWhole.Code}, nil
	}

	asked := request.(*kmsg.ShareAcknowledgeRequest).Topics[0].Partitions[0]
	var originals []tags.Original
	if err := json.Unmarshal(tags.Get(&asked.UnknownTags, tags.Originals), &originals); err != nil {
		return nil, err
	}
	c.sizes[broker] = append(c.sizes[broker], len(originals))

	entry := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: broker}
	if r.code != nil {
		entry.ErrorCode = r.code.Code
	}
	if r.outcome != "" {
		content, _ := json.Marshal(tags.RedriveResult{Outcomes: slices.Repeat([]tags.RedriveOutcome{r.outcome}, len(originals))})
		entry.UnknownTags.Set(tags.Originals, content)
	}
	topic := kmsg.ShareAcknowledgeResponseTopic{Partitions: []kmsg.ShareAcknowledgeResponseTopicPartition{entry}}
	return &kmsg.ShareAcknowledgeResponse{Topics: []kmsg.ShareAcknowledgeResponseTopic{topic}}, nil
}

func TestWhatIsRetriedAndWhatIsReported(t *testing.T) {
	requeued := reply{outcome: tags.Requeued}
	for name, c := range map[string]struct {
		replies   []reply
		checkOnly bool
		want      Result
		waits     bool // until the patience is over
	}{
		"a new leader":         {replies: []reply{{code: kerr.NotLeaderForPartition}, requeued}, want: Result{Requeued, nil}},
		"archiving for a time": {replies: []reply{{outcome: tags.StillArchiving}, requeued}, want: Result{Requeued, nil}},
		"in the archive":       {replies: []reply{{outcome: tags.NotReadYet}, requeued}, want: Result{Requeued, nil}},
		"a store that fails":   {replies: []reply{{outcome: tags.OriginalUnreadable}, requeued}, want: Result{Requeued, nil}},
		"a lost response":      {replies: []reply{{lost: true}, {outcome: tags.AlreadyQueued}}, want: Result{AlreadyQueued, nil}},

		"always full":        {replies: []reply{{outcome: tags.QueueFull}}, want: Result{Failed, ErrFull}, waits: true},
		"never readable":     {replies: []reply{{outcome: tags.OriginalUnreadable}}, want: Result{Failed, ErrUnreadable}, waits: true},
		"never a response":   {replies: []reply{{lost: true}}, want: Result{Unknown, io.ErrUnexpectedEOF}, waits: true},
		"a check without it": {replies: []reply{{lost: true}}, checkOnly: true, want: Result{Failed, io.ErrUnexpectedEOF}, waits: true},

		"trimmed":        {replies: []reply{{outcome: tags.OriginalGone}}, want: Result{Gone, ErrGone}},
		"an ignored tag": {replies: []reply{{}}, want: Result{Failed, ErrUnsupported}},
		"Kafka":          {replies: []reply{{ofWhole: kerr.ShareSessionNotFound}}, want: Result{Failed, ErrUnsupported}},
		"no group":       {replies: []reply{{code: kerr.GroupIDNotFound}}, want: Result{Failed, kerr.GroupIDNotFound}},
		"unconfirmed, then denied": {
			replies: []reply{{code: kerr.RequestTimedOut}, {ofWhole: kerr.GroupAuthorizationFailed}},
			want:    Result{Unknown, kerr.GroupAuthorizationFailed},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				request := Request{Group: "q", Originals: []Original{{Topic: "jobs"}}, CheckOnly: c.checkOnly}
				got := request.Send(t.Context(), newCluster(c.replies...))[0]

				if got.Outcome != c.want.Outcome || !errors.Is(got.Err, c.want.Err) {
					t.Errorf("got %v, want %v", got, c.want)
				}
				if took := time.Since(began); (took >= defaultPatience) != c.waits {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}

func TestRequestsGoByLeaderAndAreBounded(t *testing.T) {
	request := Request{Group: "q", Originals: []Original{{Topic: "jobs", Partition: 1}}}
	for offset := range int64(tags.MaxOriginals + 7) {
		request.Originals = append(request.Originals, Original{Topic: "jobs", Offset: offset})
	}
	cluster := newCluster(reply{outcome: tags.Requeued})

	results := request.Send(t.Context(), cluster)
	if slices.ContainsFunc(results, func(r Result) bool { return r.Outcome != Requeued }) {
		t.Error("not all are requeued")
	}
	if !slices.Equal(cluster.sizes[0], []int{tags.MaxOriginals, 7}) || !slices.Equal(cluster.sizes[1], []int{1}) {
		t.Errorf("the requests by broker have the sizes %v", cluster.sizes)
	}
}

func TestEachOriginalGetsItsOwnResult(t *testing.T) {
	cases := []struct {
		name     string
		original Original
		want     Result
	}{
		{"a denied topic", Original{Topic: "secret"}, Result{Failed, kerr.TopicAuthorizationFailed}},
		{"a record", Original{Topic: "jobs"}, Result{Requeued, nil}},
		{"a deleted topic", Original{Topic: "deleted"}, Result{Gone, ErrGone}},
		{"the record again", Original{Topic: "jobs"}, Result{AlreadyQueued, nil}},
		{"a partition that is no more", Original{Topic: "jobs", Partition: 2}, Result{Gone, ErrGone}},
		{"an earlier topic of the name", Original{Topic: "jobs", topicID: "other"}, Result{Gone, ErrOtherTopic}},
	}
	request := Request{Group: "q"}
	for _, c := range cases {
		request.Originals = append(request.Originals, c.original)
	}

	for i, got := range request.Send(t.Context(), newCluster(reply{outcome: tags.Requeued})) {
		if c := cases[i]; got.Outcome != c.want.Outcome || !errors.Is(got.Err, c.want.Err) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestALetterMustSayWhichRecordItIsOf(t *testing.T) {
	badHeaders := map[string]string{
		protocol.HeaderErrorTopic:     "",
		protocol.HeaderErrorPartition: "-1",
		protocol.HeaderErrorOffset:    "x",
		protocol.HeaderErrorHash:      "c2hvcnQ",
	}
	for header, bad := range badHeaders {
		letter := &kgo.Record{Headers: []kgo.RecordHeader{
			{Key: protocol.HeaderErrorTopic, Value: []byte("jobs")},
			{Key: protocol.HeaderErrorPartition, Value: fmt.Append(nil, 1)},
			{Key: protocol.HeaderErrorOffset, Value: fmt.Append(nil, 7)},
		}}
		if o, err := OriginalOf(letter); err != nil || o.Topic != "jobs" || o.Partition != 1 || o.Offset != 7 {
			t.Fatalf("got %+v, %v", o, err)
		}

		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: header, Value: []byte(bad)})
		_, err := OriginalOf(letter)
		if unroutable, ok := errors.AsType[*rules.UnroutableError](err); !ok || unroutable.Header != header {
			t.Errorf("with %s=%q: %v", header, bad, err)
		}
	}
}
