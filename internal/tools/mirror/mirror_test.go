package mirror

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/tools/toolstest"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server/admin"
)

func TestTopicsAndGroupsFollow(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	r.Create(r.Source, "t", "compression.type=gzip")
	r.Create(r.Source, "__vendor")
	r.Produce(r.Source, "t", "a=1 b= c")
	r.Commit(r.Source, "t", 99)
	r.Must(r.Source.Admin().ConfigureQueue(ctx, "q", client.QueueSpec{DeliveryLimit: 3}))
	r.StartQueue("q", "t", 2)
	m := r.mirror()
	if p := got(m.Plan(ctx)); len(p.Topics) != 1 || p.Topics[0].Lag != 3 || len(p.Groups) != 2 || len(got(m.target.List(ctx, m.selection.Selects)).Topics) > 0 {
		t.Fatalf("the plan is %+v, or it has created a topic", p)
	}
	run := r.run(m)
	if o := r.Committed("t", 3); o.LeaderEpoch != -1 || o.Metadata != "kept" {
		t.Errorf("the commit is %+v", o)
	}
	if o := got(r.Target.Admin().Kadm().DescribeShareGroupOffsets(ctx, "q"))["q"].Offsets["t"][0]; o.StartOffset != 2 {
		t.Errorf("the share group starts at %+v", o)
	}
	if !slices.ContainsFunc(got(r.Target.Admin().DescribeConfigs(ctx, client.GroupResource("q"))), func(c client.Config) bool {
		return c.Key == "share.delivery.count.limit" && c.Value == "3"
	}) {
		t.Error("the share group lacks its settings")
	}

	r.Must(r.Source.Admin().AlterConfigs(ctx, client.TopicResource("t"), client.DeleteConfig("compression.type"), client.SetConfig("max.message.bytes", "5000")))
	r.Must(r.Source.Admin().Grow(ctx, "t", 3))
	r.Await("the changes", func() bool {
		l := got(m.target.Describe(ctx, m.selection.Selects)).Topics["t"]
		return l.Partitions == 3 && !l.Own["compression.type"] && l.Values["max.message.bytes"] == "5000" && l.Values["retention.ms"] == "-1"
	})
	if v := got(m.Verify(ctx, new(transfer.Work))); len(v.Differences) > 0 || v.Topics[0].Equal != 3 {
		t.Errorf("verify finds %v in %+v", v.Differences, v.Topics[0])
	}
	got(r.promote(m, true))
	r.Must(<-run.ended)
	r.Produce(r.Target, "t", "a=2 b=2 c=2 d=2")
	if p := got(r.promote(m, true)); len(p.Topics) > 0 {
		t.Error("a repeated promotion has work left")
	}
}

func TestTargetMustBeMillrace(t *testing.T) {
	r := newRig(t)
	featureless := r.From.Client(client.WithKgo(kgo.MaxVersions(kversion.V2_3_0())))
	_, err := r.mirror(func(c *Config) { c.Source, c.Target = r.Target, featureless }).Plan(t.Context())
	r.Fails(err, "are the two swapped?")
}

func TestOwnRetentionSurvives(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	r.Create(r.Source, "t", "retention.ms=86400000")
	r.Produce(r.Source, "t", "a=1 b=2 c=3")
	run := r.run(r.mirror(func(c *Config) { c.Settings = map[string]string{"retention.ms": "-1"} }))
	got(r.Source.Admin().Kadm().DeleteRecords(ctx, toolstest.At("t", 2)))
	r.Produce(r.Source, "t", "d=4")
	r.settle(run).stop()
	m := r.mirror()
	if !got(m.Plan(ctx)).RemovesRecords() {
		t.Error("a run without the -c would not ask")
	}
	r.only(r.differences(m), "retention.ms is -1 on the target")
	r.Produce(r.Source, "t", "e=5")
	_, err := r.promote(m, true)
	r.Fails(err, "give promote the same")
	got(r.promote(run.m, true))
	p := partition{Topic: "t"}
	if s := got(m.target.Spans(ctx, p))[p]; s != (transfer.Span{Start: 0, End: 5}) || got(r.Target.Admin().Configs(ctx, "t"))["retention.ms"] != "-1" {
		t.Errorf("the target has %v, or another retention", s)
	}
}

func TestSourceCreatedAgain(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"created again": kversion.Stable(), "truncated": kversion.V2_7_0()} {
		t.Run(name, func(t *testing.T) { // without topic IDs, only the records tell
			r, ctx := newRig(t), t.Context()
			r.Create(r.Source, "t")
			r.Create(r.Source, "other")
			r.Produce(r.Source, "t", "a=1 b=2 c=3")
			r.Commit(r.Source, "t", 1)
			m := r.mirror(func(c *Config) { c.Source = r.From.Client(client.WithKgo(kgo.MaxVersions(versions))) })
			r.run(m).stop()
			if d := r.differences(r.mirror()); len(d) > 0 { // also after the source has got IDs
				t.Fatal(d)
			}
			got(r.Source.Admin().Kadm().DeleteTopic(ctx, "t"))
			r.only(got(m.Status(ctx)).Problems, "was deleted on the source")
			r.Source = r.From.Client()
			r.Create(r.Source, "t")
			r.Produce(r.Source, "t", "x=1 y=2")
			r.Commit(r.Source, "t", 2)
			run := r.run(m)
			r.Committed("t", 1)
			r.only(got(m.Status(ctx)).Problems, name)
			_, err := r.promote(m, true)
			r.Fails(err, name)
			if s, _ := run.Stats(); s.Stopped != 1 {
				t.Errorf("the figures are %+v", s)
			}

			got(r.Target.Admin().Kadm().DeleteTopic(ctx, "t"))
			r.Await("a new copy", func() bool { return run.copier.Progress()[partition{Topic: "t"}].End == 2 })
			r.settle(run)
			r.Committed("t", 2)
		})
	}
}

func TestVerifyFindsDifferences(t *testing.T) {
	r := newRig(t)
	for topic, c := range map[string]struct{ policy, source, target, want string }{
		"key":       {"delete", "a=1 b=2", "a=1 c=2", "offset 1: the records differ in their keys"},
		"null":      {"delete", "a=1 b=", "a=1 b", "offset 1: the records differ in their values"},
		"short":     {"delete", "a=1 b=2", "a=1", "offset 1: " + targetLacks},
		"old":       {"compact", "a=1 a=2", "a=1", "offset 1: the target does not have the source's last value"},
		"tombstone": {"compact", "a=1 a", "a=1", "offset 0: the target keeps this record"},
	} {
		for side, records := range map[*client.Client]string{r.Source: c.source, r.Target: c.target} {
			r.Create(side, topic, "cleanup.policy="+c.policy)
			r.Produce(side, topic, records)
		}
		r.only(r.differences(r.mirror(func(c *Config) { c.Topics = []string{topic} })), c.want)
	}
	for want, other := range map[string]*kgo.Record{"headers": {Headers: []kgo.RecordHeader{{}}}, "timestamps": {Timestamp: time.UnixMilli(1)}} {
		if part := differingPart(&kgo.Record{}, other); part != want {
			t.Errorf("got %q, want %q", part, want)
		}
	}
	r.Create(r.Source, "t")
	m := r.mirror(func(c *Config) { c.Topics = []string{"t"} })
	r.only(r.differences(m), "does not have topic t")
	r.run(m).stop()
	r.Commit(r.Source, "t", 0)
	r.only(r.differences(m), `group "team/g" are missing`)
}

func TestACLsFollowUntilAPromotion(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	r.Create(r.Source, "t")
	r.Create(r.Source, "u")
	m := r.mirror(func(c *Config) { c.ACLs = true })
	acl := func(user string) admin.ACL {
		return admin.ACL{Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperationRead, ResourceType: kmsg.ACLResourceTypeTopic, Resource: "t"}
	}
	give := func(c *transfer.Cluster, user string) {
		r.Must(c.Service().CreateACLs(ctx, acl(user)))
		r.Must(c.Service().AlterQuotas(ctx, admin.QuotaChange{Entity: admin.QuotaEntity{"user": user}, Set: map[string]float64{"producer_byte_rate": 1e9}}))
	}
	has := func(want ...admin.ACL) {
		t.Helper()
		if a := got(m.target.ReadAccess(ctx, "")); !slices.Equal(a.ACLs, want) || len(a.Quotas) != len(want) {
			t.Fatalf("the target has %v", a)
		}
	}
	give(m.source, "billing")
	give(m.target, "stale")
	give(m.target, "ANONYMOUS")
	run := r.run(m)
	has(acl("ANONYMOUS"), acl("billing"))
	got(r.promote(r.mirror(func(c *Config) { c.Topics = []string{"u"} }), true))
	r.settle(run)
	give(m.target, "new")
	r.Create(r.Source, "v") // which makes the mirror look at everything
	r.settle(run).stop()
	r.run(m)
	has(acl("ANONYMOUS"), acl("billing"), acl("new"))

	var a Access
	r.Must(a.compareACLs(transfer.StoredAccess{NoAuthorizer: true}, transfer.StoredAccess{ACLs: []admin.ACL{acl("kept")}}))
	if len(a.Delete) > 0 {
		t.Error("a source without an authorizer deletes the target's ACLs")
	}
	r.Fails(a.compareACLs(transfer.StoredAccess{ACLs: []admin.ACL{{Principal: "Group:guests", Deny: true}}}, transfer.StoredAccess{}), "cannot take")
}

func TestStatusCountsAPartitionThatTheCopyLacks(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	r.Create(r.Source, "t")
	m := r.mirror()
	r.run(m).stop()

	r.Must(r.Source.Admin().Grow(ctx, "t", 2))
	producer := r.From.Client(client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner()))).Kgo()
	r.Must(producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: 1}).FirstErr())
	got(m.source.WriteCommits(ctx, "g", false, map[partition]transfer.Commit{{Topic: "t", Index: 1}: {Offset: 1}}))

	status := got(m.Status(ctx))
	if status.Topics[0].Lag != 1 || !status.Groups[0].IsBehind() {
		t.Errorf("the lag is %d and the group is %s, want 1 and behind", status.Topics[0].Lag, status.Groups[0].State)
	}
}
