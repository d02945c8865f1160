package archiver_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/tools/backup"
)

// compactUnseen writes records, and compacts the log to want while the archive stands still. It is
// what a cleaner does after it has waited for an hour.
func (r *rig) compactUnseen(keys, want string) {
	r.fail(".")
	r.awaitProblem("injected")
	r.must(r.alter("millrace.archive.backup=false"))
	r.produce(keys)
	r.await("compaction", func() bool { return r.read() == want })
	r.must(r.alter("millrace.archive.backup=true"))
}

func TestRemovedTombstoneRevivesNoKey(t *testing.T) {
	r := newRig(t, 1, often)
	r.create(compacted)
	r.produce("k a b c")
	r.sync()
	r.compactUnseen("-k d", "1a 2b 3c 5d")
	r.store.Inject(nil)
	r.equal(r.restored(), "1a 2b 3c 5d")
}

func TestFullCopyStartsOverOnAnotherLog(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			const rate = "remote.log.manager.copy.max.bytes.per.second"
			r := newRig(t, 1, often, rate+"=15000") // about a record a round, also if the copy has to start over
			r.create(compacted, "millrace.archive.backup=false")
			r.produce("k k a b c d e f g h")
			r.await("compaction", func() bool { return strings.HasPrefix(r.read(), "1k") })
			r.must(r.alter("millrace.archive.backup=true"))
			r.await("a part of the copy", func() bool { c := r.entry().Copy; return c != nil && c.End > 1 })
			const want = "2a 3b 4c 5d 6e 7f 8g 9h 11i"
			if r.compactUnseen("-k i", want); restart {
				r.must(r.KillAll())
				r.start()
			}
			r.must(r.client.Admin().AlterConfigs(r.ctx(), client.ClusterResource(), client.SetConfig(rate, "1000000000")))
			r.store.Inject(nil)
			r.equal(r.restored(), want)
		})
	}
}

func TestCompactedArchiveShrinks(t *testing.T) {
	r := newRig(t, 1, often)
	r.create(compacted)
	r.produce(strings.Repeat("k ", 30))
	r.await("a full copy", func() bool { return r.sync().Bytes < 100_000 })
	r.mentions(r.restored(), "29k")
}

func TestForcedRecoveryMixesNoLogs(t *testing.T) {
	r := newRig(t, 5)
	r.createOn(3, 4, 5)
	r.produce("a")
	r.must(r.Nodes()[2].Stop())
	r.produce("b c")
	r.sync()
	r.fail("put")
	r.must(errors.Join(r.Nodes()[3].Kill(), r.Nodes()[4].Kill(), r.Nodes()[2].Start(store.Substitute(r.ctx(), r.store))))
	request := kmsg.ElectLeadersRequest{ElectionType: tags.RecoverElection, TimeoutMillis: 30_000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	request.UnknownTags.Set(tags.Recover, got(json.Marshal(tags.RecoverRequest{AcceptDataLoss: true, From: 3, Gone: []int32{4, 5}})))
	r.await("the recovery", func() bool {
		response, err := request.RequestWith(r.ctx(), r.client.Kgo().Broker(3))
		return err == nil && len(response.Topics) == 1 && response.Topics[0].Partitions[0].ErrorCode == 0
	})
	r.client = got(client.Open(r.ctx(), r.KafkaAddrs()[:3]))
	defer r.client.Close()
	r.produce("x y z")
	r.store.Inject(nil)
	r.equal(r.restored(), "0a 1x 2y 3z")
}

func TestOffsetsWaitForTheirOutput(t *testing.T) {
	r := newRig(t, 1, often)
	r.create()
	r.produce("input")
	r.commit(0)
	r.sync()
	end := r.begin("other")
	r.produce("output")
	r.commit(1)
	for lag := int64(3); lag < 5; lag++ { // the second round has begun after the commit
		r.produce("more")
		r.await("a point", func() bool { return r.entry().Lag == lag })
	}
	r.equal(r.point().Groups[0].Offsets[0].Offset, "0")
	end(kgo.TryAbort)
	r.sync()
	r.equal(r.point().Groups[0].Offsets[0].Offset, "1")
}

func TestStaleMetadataResetsNoConsumer(t *testing.T) {
	r := newRig(t, 3)
	r.createOn(1)
	r.produce("a b")
	r.trim(1)
	r.must(errors.Join(r.Nodes()[1].Kill(), r.Nodes()[2].Kill()))
	r.mentions(r.fetch(0), "KAFKA_STORAGE_ERROR")
	r.must(r.fetch(1))
	r.start()
	r.await("the metadata", func() bool { return r.fetch(0) == kerr.OffsetOutOfRange })
}

func TestDeletedRecordsStayDeletedWhenTieringBegins(t *testing.T) {
	r := newRig(t, 1, often)
	r.create()
	r.produce("a b c")
	r.sync()
	r.fail("put.*points")
	r.must(r.alter(tiered))
	r.awaitProblem("injected")
	r.trim(2)
	r.store.Inject(nil)
	r.offload()
	r.equal(r.read(), "2c")
}

func TestImportLeavesTheDisksByTimestamps(t *testing.T) {
	r := newRig(t, 1)
	r.create("remote.storage.enable=true local.retention.ms=1800000")
	r.produce("a b")
	r.sync()
	r.produce("c")
	r.sync()
	other, point := startRig(t, t.TempDir(), new(storetest.Memory), 1), r.point()
	r.fail("get.*pack")
	r.mentions(other.restore(point, backup.RestoreOptions{}), "injected")
	other.offload()
	r.equal(other.read(), "0a 1b")
	r.equal(r.offset(localStart), "0")
}
