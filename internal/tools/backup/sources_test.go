package backup

import (
	"context"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/tools/toolstest"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server/admin"
)

// A point without an annex has Redpanda's settings as they were reported, and no replicas.
func TestRestoreOfRedpandasSettings(t *testing.T) {
	r := newRig(t)
	topic := func(name string, settings map[string]string) archive.Topic {
		return archive.Topic{Name: name, ID: name, Settings: settings, Partitions: make([]archive.Partition, 1)}
	}
	state := archive.State{Topics: []archive.Topic{
		topic("table", map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "-1"}),
		topic("kept", map[string]string{"cleanup.policy": "none", "retention.ms": "1000"}),
	}}
	saved := new(storetest.Memory)
	r.Must(got(archive.Create(t.Context(), saved, "redpanda")).Commit(t.Context(), time.Now(), state, nil))

	plan := got(r.restore(saved, RestoreOptions{}))

	r.Same(got(r.Target.Admin().Configs(t.Context(), "table"))["delete.retention.ms"], strconv.FormatInt(math.MaxInt64, 10))
	r.Same(got(r.Target.Admin().Configs(t.Context(), "kept"))["cleanup.policy"], "")
	if notes := strings.Join(plan.Notes, "\n"); !strings.Contains(notes, "does not say how many replicas") {
		t.Errorf("the plan is silent about the replicas:\n%s", notes)
	}
}

// unconditional is a store without conditional writes.
type unconditional struct{ store.Store }

func (unconditional) PutNew(context.Context, string, []byte) error {
	return store.ErrNoConditionalWrites
}

func TestBackupWithoutConditionalWrites(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	r.Produce(r.Source, "t", "a=1")
	saved := unconditional{new(storetest.Memory)}

	got(Take(t.Context(), r.options(r.Source), saved, new(transfer.Work)))
	got(r.restore(saved, RestoreOptions{}))
	r.Holds("t", "0:a 1:last")

	_, err := Take(t.Context(), r.options(r.Source), saved, new(transfer.Work))
	r.Fails(err, "needs an empty location")
}

func TestBackupFailsIfTheStoreHasLostRecords(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	r.Produce(r.Source, "t", "a=1")
	forgetful := new(storetest.Memory)
	forgetful.Inject(func(_ context.Context, verb, name string, serve func() error) error {
		if verb == "put" && strings.HasSuffix(name, ".chunk") {
			return nil
		}
		return serve()
	})

	_, err := Take(t.Context(), r.options(r.Source), forgetful, new(transfer.Work))
	r.Fails(err, "the backup is incomplete: t-0")
}

func TestPartialRestoreOfReferences(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	got(r.Register(r.Source, "shared", `{"type":"enum","name":"E","symbols":["A"]}`))
	got(r.restore(r.backup(), RestoreOptions{}, "t"))
	got(r.Register(r.Source, "shared", `{"type":"enum","name":"E","symbols":["A","B"]}`))
	got(r.Register(r.Source, "t-value", `["null"]`))
	id := got(r.Register(r.Source, "t-value", `["null","E"]`, schemas.Reference{Name: "E", Subject: "shared", Version: 2}))

	got(r.restore(r.backup(), RestoreOptions{As: "u"}, "t"))

	registry := schemaclient.OverKafka(r.Target.Kgo())
	r.Same(got(registry.Version(t.Context(), "shared", schemas.Latest)).Version, 1)
	r.Same(got(registry.Version(t.Context(), "t-value", schemas.Latest)).ID, id)
	r.Same(got(registry.Version(t.Context(), "t-value", 1)).Deleted, false)
	r.Same(strings.Contains(got(registry.Version(t.Context(), "shared", 2)).Schema, `"B"`), true)
}

func TestReplicasOfARestoredTopic(t *testing.T) {
	for name, c := range map[string]struct {
		facts replicaFacts
		want  int
	}{
		"an undelete keeps fewer than the default": {replicaFacts{saved: 1, targetDefault: 3, sameCluster: true}, 1},
		"another cluster asks for more":            {replicaFacts{saved: 1, targetDefault: 3}, 3},
		"another cluster asks for fewer":           {replicaFacts{saved: 3, targetDefault: 1}, 3},
		"no layout, only min.insync.replicas":      {replicaFacts{minInSync: 3, targetDefault: 1, sameCluster: true}, 3},
		"no layout":                                {replicaFacts{targetDefault: 2}, 2},
	} {
		if have := wantedReplicas(c.facts); have != c.want {
			t.Errorf("%s: %d replicas, want %d", name, have, c.want)
		}
	}
}

func TestRestoreLeavesOutAQuotaThatTheTargetRejects(t *testing.T) {
	r := newRig(t)
	limit := map[string]float64{"producer_byte_rate": 1e7}
	state := archive.State{
		Topics: []archive.Topic{{Name: "t", ID: "t", Partitions: make([]archive.Partition, 1)}},
		Security: &archive.Security{Authorizer: "off", Quotas: []archive.Quota{
			{Entity: map[string]string{"client-id-prefix": "shop"}, Values: limit},
			{Entity: map[string]string{"client-id": "billing"}, Values: limit},
		}},
	}
	saved := new(storetest.Memory)
	r.Must(got(archive.Create(t.Context(), saved, "redpanda")).Commit(t.Context(), time.Now(), state, nil))

	plan := got(r.restore(saved, RestoreOptions{}))

	r.Holds("t", "0:last")
	r.Same(len(got(r.on(r.Target).cluster.Service().Quotas(t.Context(), nil))), 1)
	if notes := strings.Join(plan.Notes, "\n"); !strings.Contains(notes, "the quota of client-id-prefix=shop is not restored") {
		t.Errorf("the plan is silent about the quota:\n%s", notes)
	}
}

func TestBackupOfACLsNeedsNoAPIForQuotas(t *testing.T) {
	t.Parallel()
	source := millracetest.Start(t, millracetest.Secure())
	r := &rig{&toolstest.Rig{T: t, Source: source.Client()}}
	s := r.saver(r.Source)
	acl := admin.ACL{Principal: "User:shop", Operation: kmsg.ACLOperationRead, ResourceType: kmsg.ACLResourceTypeTopic, Resource: "orders"}
	r.Must(s.cluster.Service().CreateACLs(t.Context(), acl))

	onlyACLs := &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: int16(kmsg.DescribeACLs)}}}
	state := archive.State{Security: &archive.Security{Authorizer: "off"}}
	r.Must(s.fillState(t.Context(), &state, onlyACLs))

	r.Same(state.Security.Authorizer, "enforce")
	r.Same(len(state.Security.ACLs), 1)
}

func TestAPartitionWithoutALeaderIsNamed(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	r := &rig{&toolstest.Rig{T: t, Source: cluster.Client()}}
	got(r.Source.Admin().Kadm().CreateTopic(t.Context(), 1, 1, nil, "t"))
	r.Produce(r.Source, "t", "a=1")

	leader := func() int32 {
		topics, err := r.Source.Admin().Kadm().ListTopics(t.Context(), "t")
		if err != nil {
			return 0
		}
		return topics["t"].Partitions[0].Leader
	}
	cluster.Stop(int(leader()))
	r.Await("the leader's loss", func() bool { return leader() == -1 })

	// A new client has never known a leader.
	task := r.on(cluster.Client())
	task.cluster.Timeout = time.Second
	_, err := task.cluster.Offsets(t.Context(), ops.HighWatermark, partition{Topic: "t"})
	r.Fails(err, "no leader for t-0")
	r.Fails(err, "--exclude t")
}
