package archiver_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/backup"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server/admin"
)

func TestPointsRestoreEachTime(t *testing.T) {
	r := newRig(t, 1)
	r.create()
	r.produce("a b c d e f g h")
	first := r.sync()
	r.equal(r.sync().Point, fmt.Sprint(first.Point))
	r.begin("x")(kgo.TryAbort)
	r.sync()
	r.begin("y")(kgo.TryCommit)
	r.trim(3)
	r.equal(r.restored(), "3d 4e 5f 6g 7h 10y")
	r.equal(r.entry().ChunkEnd(), "8")

	other := r.empty()
	r.must(other.restore(got(archive.Open(r.ctx(), r.store, "", first.Time)), backup.RestoreOptions{Exact: true}))
	r.equal(other.read(), "0a 1b 2c 3d 4e 5f 6g 7h")
}

func TestUndeleteResumesFromItsPoint(t *testing.T) {
	r := newRig(t, 1)
	r.create()
	r.produce("a b c")
	r.commit(2)
	r.sync()
	r.must(r.client.Admin().Delete(r.ctx(), "t"))
	r.sync()
	r.fail("get.*chunk")
	r.mentions(r.restore(r.point(), backup.RestoreOptions{}, "t"), "injected")
	r.store.Inject(nil)
	r.sync()
	r.must(r.restore(r.point(), backup.RestoreOptions{}, "t"))
	r.equal(r.read(), "0a 1b 2c")
	r.equal(got(r.client.Admin().Kadm().FetchOffsets(r.ctx(), "g"))["t"][0].At, "2")
}

func TestLostPackLeavesOnlyItsGap(t *testing.T) {
	r := newRig(t, 1)
	r.create()
	r.produce("a")
	r.sync()
	first := r.objects("pack")[0]
	r.produce("b")
	r.sync()
	r.must(r.store.Delete(r.ctx(), first))
	r.mentions(got(r.point().Verify(r.ctx(), false)), "offsets 0 to 0: the archive is corrupt: memory/"+first)
	other := r.empty()
	r.mentions(other.restore(r.point(), backup.RestoreOptions{}), first)
	r.must(other.restore(r.point(), backup.RestoreOptions{AcceptLoss: true}))
	r.equal(other.read(), "1b")
}

func TestSweepRepairsAndDeletes(t *testing.T) {
	r := newRig(t, 1, "millrace.archive.keep.ms=1000")
	r.create()
	for _, step := range [][2]string{{"a", "pack"}, {"b c d", "chunk"}, {"e f", "page"}, {"", "state"}} {
		r.produce(step[0])
		r.sync()
		for _, name := range r.objects(step[1]) {
			r.must(r.store.Delete(r.ctx(), name))
		}
		r.await("a new "+step[1], func() bool {
			r.sync()
			s, err := archive.Open(r.ctx(), r.store, "", time.Time{})
			if err != nil {
				return false
			}
			gaps, err := s.Verify(r.ctx(), true)
			return err == nil && len(gaps) == 0
		})
	}
	r.await("the sweep", func() bool { r.sync(); return len(r.objects("")) == 5 })
	r.equal(r.restored(), "0a 1b 2c 3d 4e 5f")
}

func TestCopyOfTheClusterStopsUntilItAdopts(t *testing.T) {
	for name, keep := range map[string]string{"of another writer": "3600000", "is missing": "1000"} {
		t.Run(name, func(t *testing.T) {
			r, clone := newRig(t, 1, "millrace.archive.keep.ms="+keep), t.TempDir()
			r.create(tiered)
			r.produce("a")
			r.offload()
			r.must(r.StopAll())
			r.must(os.CopyFS(clone, os.DirFS(r.dir)))
			r.start()
			r.produce("b c")
			r.offload()
			r.await("the sweep", func() bool { return keep != "1000" || len(r.objects("root")) == 1 })
			r.must(r.StopAll())

			twin := startRig(t, clone, r.store, 1, often)
			twin.produce("x")
			twin.awaitProblem(name)
			r.equal(twin.offset(localStart), "1")
			r.equal(r.entry().End, "3")
			got(ops.AdoptArchive(r.ctx(), twin.client.Kgo(), false))
			twin.offload()
			r.equal(twin.read(), "0a 1x")
			r.equal(twin.restored(), "0a 1x")
		})
	}
}

func TestBrokerWithoutTheStoreResetsNoConsumer(t *testing.T) {
	r := newRig(t, 1, often)
	r.create(tiered)
	r.produce("a")
	r.offload()
	for _, r.store = range []*storetest.Memory{{}, nil} {
		r.must(r.KillAll())
		r.start()
		r.produce("b")
		r.awaitProblem("millrace archive adopt")
		r.equal(r.offset(earliest), "0")
		r.mentions(r.fetch(0), "KAFKA_STORAGE_ERROR")
	}
	_, err := ops.AdoptArchive(r.ctx(), r.client.Kgo(), false)
	r.mentions(err, "topic t is tiered")
	r.mentions(r.alter("remote.storage.enable=false"), "remote.log.delete.on.disable")
	r.must(r.alter("remote.storage.enable=false remote.log.delete.on.disable=true"))
	got(ops.AdoptArchive(r.ctx(), r.client.Kgo(), false))
	r.equal(r.read(), "1b 2b")
	r.mentions(r.alter(tiered), "--archive")
}

func TestBrokersWithSeparateStoresUploadNothing(t *testing.T) {
	r, own := newRig(t, 3, often, "millrace.archive.backup=false"), new(storetest.Memory)
	r.must(r.Nodes()[0].Stop())
	r.sync()
	r.must(r.Nodes()[0].Start(store.Substitute(r.ctx(), own)))
	r.start()
	r.createOn(1)
	r.produce("a")
	r.must(r.alter(tiered))
	r.awaitProblem("the same bucket or shared directory")
	if len(got(own.List(r.ctx(), ""))) > 0 && len(r.objects("")) > 0 {
		t.Error("both stores have objects")
	}
}

func TestTieredReads(t *testing.T) {
	r := newRig(t, 1)
	r.create(tiered)
	abort := r.begin("x")
	r.produce("a b c d e f g h i")
	abort(kgo.TryAbort)
	r.offload()
	r.must(r.KillAll())
	r.start()
	r.must(r.alter("local.retention.ms=-2"))
	r.produce("j")
	const all = "1a 2b 3c 4d 5e 6f 7g 8h 9i 11j"
	r.equal(r.read(kgo.FetchMaxPartitionBytes(1)), all)
	r.equal(r.read(kgo.FetchIsolationLevel(kgo.ReadUncommitted())), "0x "+all)
	r.equal([]int64{r.offset(earliest), r.offset(epoch.UnixMilli() + 'h'), r.offset(newest), r.offset(localStart), r.offset(lastTiered), r.offset(firstPending)}, "[0 8 10 11 10 11]")
	r.commit(2)
	response := got(http.Get("http://" + r.Nodes()[0].HTTP + "/metrics"))
	defer response.Body.Close()
	r.mentions(string(got(io.ReadAll(response.Body))), "millrace_archive_age_seconds")

	r.must(r.client.Admin().AlterConfigs(r.ctx(), client.GroupResource("jobs"), client.SetConfig("share.auto.offset.reset", "earliest"), client.SetConfig("share.isolation.level", "read_committed")))
	worker := got(kgo.NewClient(kgo.SeedBrokers(r.KafkaAddrs()...), kgo.ConsumeTopics("t"), kgo.ShareGroup("jobs"), kgo.FetchMaxWait(50*time.Millisecond)))
	defer worker.Close()
	for ctx, keys := r.ctx(), ""; keys != "abcdefghij"; r.must(ctx.Err()) {
		worker.PollFetches(ctx).EachRecord(func(record *kgo.Record) { keys += string(record.Key) })
	}
	r.mentions(r.alter("cleanup.policy=compact"), "cannot be tiered")
	r.mentions(r.alter("local.retention.ms=-1"), "want at most retention.ms")
}

func TestTieredRetention(t *testing.T) {
	r := newRig(t, 1)
	r.create(tiered)
	for _, key := range strings.Fields("a b c d") {
		r.produce(key)
		r.offload()
	}
	r.must(r.alter("retention.bytes=30000"))
	r.equal(r.restored(), "2c 3d")
	r.equal(r.read(), "2c 3d")
	r.mentions(r.fetch(1), "OFFSET_OUT_OF_RANGE")
	r.must(r.alter("retention.ms=1"))
	r.await("expiry", func() bool { r.sync(); return r.offset(earliest) == 4 })
}

func TestFaultsOfTheStoreSkipNoRecord(t *testing.T) {
	r := newRig(t, 1, often)
	r.create(tiered)
	r.produce("a")
	r.offload()
	chunk := r.objects("chunk")[0]
	r.fail("put.*(chunk|pack)")
	r.produce("b c")
	r.awaitProblem("injected")
	r.equal(r.offset(localStart), "1")
	r.store.Inject(nil)
	r.must(r.store.Put(r.ctx(), chunk, make([]byte, 30_000)))
	r.offload()
	r.mentions(r.fetch(0), "KAFKA_STORAGE_ERROR")
	status, _, _ := ops.Status(r.ctx(), r.client.Kgo())
	r.mentions(status.Warnings, chunk)
	r.trim(1)
	r.equal(r.read(), "1b 2c")
}

func TestPointHasEverything(t *testing.T) {
	r := newRig(t, 1, "log.retention.ms=-1")
	ctx, a := r.ctx(), r.client.Admin()
	r.create(tiered)
	r.begin("x")(kgo.TryAbort)
	r.produce("a")
	r.offload()
	r.must(r.alter("local.retention.ms=-2"))
	r.begin("y")(kgo.TryCommit)
	r.must(a.Create(ctx, client.TopicSpec{Name: "gone", Partitions: 300}))
	r.sync()
	r.must(a.Delete(ctx, "gone"))
	r.commit(3)
	r.await("the queue's coordinator", func() bool { // franz-go does not repeat this request
		_, err := a.Kadm().AlterShareGroupOffsets(ctx, "jobs", kadm.OffsetsList{{Topic: "t", At: 2}}.Offsets())
		if kerr.IsRetriable(err) {
			return false
		}
		r.must(err)
		return true
	})
	r.must(a.AlterConfigs(ctx, client.GroupResource("jobs"), client.SetConfig(protocol.DeliveryLimitKey, "7")))
	r.must(a.AlterConfigs(ctx, client.ClusterResource(), client.SetConfig("log.retention.ms", "-1"), client.SetConfig("message.max.bytes", "99999")))
	service := admin.New(admin.KgoTransport(r.client.Kgo()))
	r.must(service.CreateUser(ctx, "shop", "only-for-this-test", admin.UserOptions{}))
	r.must(service.AlterQuotas(ctx, admin.QuotaChange{Entity: admin.QuotaEntity{admin.QuotaUser: admin.QuotaDefault}, Set: map[string]float64{"producer_byte_rate": 1e7}}))
	r.must(service.CreateACLs(ctx, admin.ACL{Principal: "User:shop", Deny: true, Operation: kmsg.ACLOperationWrite, ResourceType: kmsg.ACLResourceTypeTopic, Resource: "o", Prefixed: true}))
	r.must(service.SetMemberOf(ctx, "shop", "staff"))
	r.sync()
	taken := got(backup.Take(ctx, backup.Options{Cluster: r.client, Timeout: time.Minute, Note: func(string) {}}, new(storetest.Memory), new(transfer.Work)))
	summary := func(s *archive.Snapshot) string { return fmt.Sprint(*s.Security, s.ClusterSettings, s.GroupSettings) }
	r.equal(summary(r.point()), summary(taken))

	// The golden archive is this test's store. It is never written again.
	for _, s := range []store.Store{r.store, got(store.Open("testdata/archive-1", store.Options{}))} {
		other, point := r.empty(), got(archive.Open(ctx, s, "", time.Time{}))
		r.must(other.restore(point, backup.RestoreOptions{}))
		r.equal(other.read(), "2a 3y")
		k := other.client.Admin().Kadm()
		r.equal([]any{got(k.FetchOffsets(ctx, "g"))["t"][0].At, got(k.DescribeShareGroupOffsets(ctx, "jobs"))["jobs"].Offsets["t"][0].StartOffset,
			len(got(k.DescribeUserSCRAMs(ctx))), len(got(archive.Open(ctx, s, "", point.Deleted[0].Time)).Topics)}, "[3 2 1 2]")
	}
}

func TestRolledBackLogKeepsItsNewRecords(t *testing.T) {
	r, old := newRig(t, 1), t.TempDir()
	r.create(tiered)
	r.must(r.StopAll())
	r.must(os.CopyFS(old, os.DirFS(r.dir)))
	r.start()
	r.produce("a b c")
	r.offload()
	r.trim(2)
	r.sync()
	r.must(r.StopAll())
	r = startRig(t, old, r.store, 1)
	r.produce("x y z")
	r.mentions(got(ops.AdoptArchive(r.ctx(), r.client.Kgo(), false)).Adoption, "millrace restore '"+store.URL(r.store)+"' --cluster="+r.status().Cluster+" --at")
	r.offload()
	r.equal(r.restored(), "0x 1y 2z")
	r.equal(r.read(), "0x 1y 2z")
}

func TestLostRoots(t *testing.T) {
	r := newRig(t, 1)
	r.create()
	r.produce("a")
	for _, restart := range []bool{false, true} {
		r.sync()
		for _, name := range r.objects("root") {
			r.must(r.store.Delete(r.ctx(), name))
		}
		if restart {
			r.must(r.KillAll())
			r.start()
			r.mentions(got(ops.AdoptArchive(r.ctx(), r.client.Kgo(), false)).Adoption, "begin anew")
		}
		r.equal(r.restored(), "0a")
	}
}
