package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// TestProducerExpirationSetting: a retry is a duplicate, however old its timestamp, until the
// setting is lowered at run time.
func TestProducerExpirationSetting(t *testing.T) {
	config := testConfig(t)
	config.Settings = map[string]string{"producer.id.expiration.check.interval.ms": "10"}
	addr := openBroker(t, config).KafkaAddr()
	createTopic1(t, apitest.NewClient(t, []string{addr}), "events", 1, 1)
	w := apitest.Dial(t, addr)
	batch := segment.Build([]segment.Record{{Timestamp: 1}}, segment.BuildOptions{Producer: &segment.Producer{ID: 7}})
	produce := func() (offset int64) {
		apitest.Eventually(t, "the batch is acknowledged", func() bool {
			p := w.Request(t, apitest.ProduceRequest("events", 0, batch)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			offset = p.BaseOffset
			return p.ErrorCode == 0
		})
		return offset
	}
	if first, retry := produce(), produce(); first != 0 || retry != 0 {
		t.Fatalf("the batch is at offset %d, and its retry at %d", first, retry)
	}
	w.MustEdit(t, "", "producer.id.expiration.ms=1")
	apitest.Eventually(t, "the producer is forgotten", func() bool { return produce() > 0 })
}
