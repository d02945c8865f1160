package archiver_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/requeue"
	"github.com/millrace/millrace/internal/protocol"
)

func TestARedriveFindsARecordThatIsOnlyInTheArchive(t *testing.T) {
	r := newRig(t, 1, "offsets.topic.num.partitions=1")
	r.create(tiered)
	r.produce("a b")
	work := func(handler client.Handler) {
		r.must(r.client.RunQueue(r.ctx(), handler, client.Topics("t"), client.Group("jobs"), client.UntilEmpty()))
	}

	var letter kgo.Record
	work(func(_ context.Context, record *client.Record) error {
		if record.Offset == 0 {
			return nil
		}
		letter = kgo.Record{Key: record.Key, Value: record.Value, Headers: []kgo.RecordHeader{
			{Key: protocol.HeaderErrorTopic, Value: []byte("t")},
			{Key: protocol.HeaderErrorPartition, Value: []byte("0")},
			{Key: protocol.HeaderErrorOffset, Value: []byte("1")},
		}}
		return client.Permanent(errors.New("down"))
	})
	r.offload()

	request := requeue.Request{Group: "jobs", Originals: []requeue.Original{got(requeue.OriginalOf(&letter))}}
	if result := request.Send(r.ctx(), ops.KgoTransport(r.client.Kgo()))[0]; result.Outcome != requeue.Requeued {
		t.Fatal(result)
	}

	var delivered []string
	work(func(ctx context.Context, record *client.Record) error {
		delivered = append(delivered, fmt.Sprintf("key %s in delivery %d", record.Key, client.Attempt(ctx)))
		return nil
	})
	r.equal(delivered, "[key b in delivery 1]")
}
