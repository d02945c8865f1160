package server

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestConsoleAndAPISpellAsTheCommandLine(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	c.want("POST", recordsOfT, "a", 200)
	c.wantValues("from=earliest&until=latest&wait=1min", "a")
	c.want("GET", "/ui/records?topic=t&from=9", "", 200, "Offset 9 is outside the log")
	c.want("POST", "/ui/set-config?topic=t&key=segment.bytes", "value=50M&unit=GiB", 200, "segment.bytes=50000000")
	c.want("POST", "/ui/set-config?topic=t&key=segment.ms", "value=1.5&unit=h", 200, "segment.ms=5400000")
	c.want("POST", "/ui/set-quota", "user=u&key=producer_byte_rate&limit=5MB/s", 200, "The quota is set")
	c.want("POST", "/ui/move?topic=t", "to=1&throttle=50", 200, "--throttle 50MB")
	c.want("POST", "/ui/move?topic=t", "to=1&throttle=1kB", 400, "the least is 64KiB")
}

func TestConsoleAsksBeforeRecordsAreRemoved(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	for _, step := range []struct {
		key, value string
		asks       bool
	}{
		{"retention.ms", "1d", true}, {"retention.ms", "", false}, {"retention.ms", "30d", false}, {"retention.ms", "", true},
		{"delete.retention.ms", "1s", true}, {"min.compaction.lag.ms", "1h", false}, {"min.compaction.lag.ms", "", true},
		{"cleanup.policy", "compact", true}, {"cleanup.policy", "", true},
	} {
		path := "/ui/set-config?topic=t&key=" + step.key
		if text, _ := c.want("POST", path, "value="+step.value, 200); strings.Contains(text, "cannot be undone") != step.asks {
			t.Errorf("want %+v", step)
		}
		c.want("POST", path, "step=apply&confirm=t&value="+step.value, 200, "is now")
	}
}

func TestConsoleAtAnOpenTransaction(t *testing.T) {
	t.Parallel()
	c, kafka := openAPIBroker(t, 1)
	c.want("POST", recordsOfT, "a", 200)
	apitest.Must(t, kadm.NewClient(kafka).CommitAllOffsets(t.Context(), "g", kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}))
	if text, _ := c.want("GET", "/ui/group?id=g", "", 200); strings.Contains(text, "open transaction") {
		t.Errorf("none is open:\n%s", text)
	}
	producer := apitest.NewClient(t, []string{c.broker.KafkaAddr()}, kgo.TransactionalID("open"))
	apitest.Must(t, producer.BeginTransaction())
	apitest.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t"}).FirstErr())
	for _, path := range []string{"/ui/group?id=g", "/ui/groups", "/ui/topic?topic=t"} {
		apitest.Eventually(t, path+" tells of the transaction", func() bool {
			text, _ := c.want("GET", path, "", 200)
			return strings.Contains(text, ">2 behind an open transaction")
		})
	}
	c.want("GET", "/metrics", "", 200, `lag_records{group="g",topic="t"} 3`)
	for form, want := range map[string]string{
		"to=end": "Skips 1", "to=shift&value=2": "Skips 2", "to=position&value=2200-01-01": "Skips 3", "to=position&value=9": "(0 to 3), taking 3",
	} {
		c.want("POST", "/ui/reset-group?id=g", form, 200, want)
	}
}

func TestConsoleResetKeepsTheFirstPartitions(t *testing.T) {
	t.Parallel()
	c, kafka := openAPIBroker(t, 1)
	c.want("POST", recordsOfT, "a", 200)
	admin, metadata := kadm.NewClient(kafka), rules.FirstPartitionsMetadata(1)
	apitest.Must(t, admin.CommitAllOffsets(t.Context(), "g", kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1, Metadata: metadata}}}))
	preview, _ := c.want("POST", "/ui/reset-group?id=g", "to=end", 200)
	c.want("POST", "/ui/reset-group?id=g", "to=end&step=apply&confirm=g&pinned="+c.attribute(preview, `name="pinned" value`), 200, "are reset")
	offsets, err := admin.FetchOffsets(t.Context(), "g")
	if got := offsets["t"][0]; err != nil || got.At != 1 || got.Metadata != metadata {
		t.Errorf("committed %+v: %v", got, err)
	}
}

func TestConsoleAndAPIRejectALocalTimeInTheFuture(t *testing.T) {
	t.Parallel()
	const rejection = "has no time zone, and in UTC it is in the future"
	c, _ := openAPIBroker(t, 1)
	c.want("POST", recordsOfT, "a", 200)

	c.want("GET", recordsOfT+"?from=@2201-01-01T09:00", "", 400, rejection)
	c.want("GET", recordsOfT+"?until=2201-01-01+09:00", "", 400, rejection)
	c.want("GET", "/ui/records?topic=t&from=2201-01-01+09:00", "", 400, rejection)

	c.wantValues("from=@2001-01-01T09:00&until=@2201-01-01T09:00:00+01:00", "a")
}
