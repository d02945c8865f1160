package acl

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/replication/metadata"
)

// fixture is an Authorizer on the real state machine.
type fixture struct {
	*Authorizer
	t       testing.TB
	state   *metadata.State
	applied uint64
	mode    metadata.AuthorizerMode
	log     strings.Builder
}

func newFixture(t testing.TB, config Config) *fixture {
	f := &fixture{t: t, state: metadata.NewState(), mode: metadata.AuthorizerEnforce}
	f.apply(&metadata.BootstrapCluster{ClusterID: "test"})
	f.apply(&metadata.RegisterBroker{Node: 1, Incarnation: 1, Session: 1, Start: 1, RPCAddress: "h:1", KafkaAddress: "h:2", Version: metadata.JoinVersion("", metadata.NewestLevel)})
	f.apply(&metadata.SetLevel{Level: metadata.NewestLevel})
	config.View, config.Mode = func() *metadata.View { return f.state.View() }, func() metadata.AuthorizerMode { return f.mode }
	config.Logger = slog.New(slog.NewTextHandler(&f.log, nil))
	f.Authorizer = New(config)
	return f
}

func (f *fixture) apply(cmd metadata.Command) {
	f.t.Helper()
	encoded, err := metadata.EncodeCommand(metadata.Origin{Node: 1}, cmd)
	if err != nil {
		f.t.Fatal(err)
	}
	f.applied++
	if result, err := f.state.Apply(f.applied, encoded); err != nil || result.Err() != nil {
		f.t.Fatal(err, result.Err())
	}
}

// install replaces the state by its snapshot.
func (f *fixture) install() {
	var snapshot bytes.Buffer
	err := f.state.View().WriteSnapshot(&snapshot)
	if f.state = metadata.NewState(); err == nil {
		err = f.state.Restore(&snapshot)
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

func rule(permission int8, principal string, op kmsg.ACLOperation, pattern int8, topic string) metadata.ACL {
	return metadata.ACL{ResourceType: int8(Topic), PatternType: pattern, Resource: topic, Principal: principal, Host: "*", Operation: int8(op), Permission: permission}
}

// plainLoop is Kafka's model as its documentation has it, and shares no code with the Authorizer.
func plainLoop(acls []metadata.ACL, principal, host string, action Action, allowIfNone bool) bool {
	including := map[kmsg.ACLOperation][]int8{Describe: {3, 4, 6, 7}, DescribeConfigs: {11}}
	matched, allowed := false, false
	for _, a := range acls {
		if a.ResourceType != int8(action.Type) ||
			!(a.PatternType == 3 && (a.Resource == "*" || a.Resource == action.Name) || a.PatternType == 4 && strings.HasPrefix(action.Name, a.Resource)) {
			continue
		}
		if matched = true; a.Principal != principal && a.Principal != "User:*" || a.Host != host && a.Host != "*" {
			continue
		}
		named := a.Operation == int8(action.Operation) || a.Operation == 2
		if named && a.Permission == 2 {
			return false
		}
		allowed = allowed || a.Permission == 3 && (named || slices.Contains(including[action.Operation], a.Operation))
	}
	return allowed || !matched && allowIfNone
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// S10: through creations, deletions and snapshots, the index and the scan decide as a plain loop
// does, and name the same ACL. The few names make short prefixes, long ones and duplicates meet.
func TestDecisionsAreThoseOfAPlainLoop(t *testing.T) {
	names := []string{"a", "aa", "aaa", "aab", "ab", "aba", "b", "*", "*a"}
	reasons := map[string]int{}
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 1))
		f := newFixture(t, Config{SuperUsers: []string{"User:root"}, AllowIfNoACL: seed%2 == 0})
		var model []metadata.ACL
		for range 40 {
			switch n := r.IntN(10); {
			case n == 0:
				f.install()
			case n < 4 && len(model) > 0:
				gone := pick(r, model...)
				model = slices.DeleteFunc(model, func(a metadata.ACL) bool { return a == gone })
				f.apply(&metadata.DeleteACLs{ACLs: []metadata.ACL{gone}})
			default:
				model = append(model, metadata.ACL{ResourceType: int8(pick(r, Topic, Topic, Group)), PatternType: pick(r, literal, prefixed), Resource: pick(r, names...),
					Principal: pick(r, "User:a", "User:b", "User:root", principals.Everyone), Host: pick(r, "*", "*", "10.0.0.1"),
					Operation: int8(pick(r, append(Operations(Topic), kmsg.ACLOperationAll, kmsg.ACLOperationAll)...)), Permission: pick(r, allow, allow, deny)})
				f.apply(&metadata.CreateACLs{ACLs: model[len(model)-1:]})
			}
			stale := f.index.Load()
			f.refresh()
			current := f.index.Load()
			for range 30 {
				principal, host := pick(r, "User:a", "User:a", "User:c", "User:root"), pick(r, "10.0.0.1", "10.0.0.2")
				subject, action := Subject{Principal: principal, Host: ParseHost(host)}, Action{pick(r, Operations(Topic)...), pick(r, Topic, Topic, Group), pick(r, names...)}
				f.index.Store(stale)
				scanned := f.Decide(subject, action)
				f.index.Store(current)
				got, want := f.Decide(subject, action), principal == "User:root" || plainLoop(model, principal, host, action, f.config.AllowIfNoACL)
				if got.Allowed != want || got != scanned || got.Reason == ByACL && (!slices.Contains(model, got.ACL) || plainLoop([]metadata.ACL{got.ACL}, principal, host, action, false) != want) {
					t.Fatalf("seed %d: %s at %s, %v: %+v by the index and %+v by a scan, want %t; the ACLs are %v", seed, principal, host, action, got, scanned, want, model)
				}
				reasons[fmt.Sprint(got.Reason, got.Allowed)]++
			}
			host := pick(r, "10.0.0.1", "10.0.0.2")
			some := slices.ContainsFunc(append(slices.Clone(names), ""), func(name string) bool {
				return name != "" && name != "*" && plainLoop(model, "User:a", host, Action{Write, Topic, name}, f.config.AllowIfNoACL) ||
					plainLoop(model, "User:a", host, Action{Write, Topic, name + "z"}, f.config.AllowIfNoACL)
			})
			for _, x := range []*index{stale, current} {
				f.index.Store(x)
				if got := f.AllowsSomeWrite(Subject{Principal: "User:a", Host: ParseHost(host)}); got != some && !f.config.AllowIfNoACL {
					t.Fatalf("seed %d: Write on some topic from %s is %t; the ACLs are %v", seed, host, got, model)
				}
			}
		}
	}
	if len(reasons) != 5 {
		t.Errorf("not every kind of decision was met: %v", reasons)
	}
}

func TestRunReplacesTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, changed := newFixture(t, Config{}), make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go f.Run(ctx, changed)
		synctest.Wait()
		f.apply(&metadata.CreateACLs{ACLs: []metadata.ACL{rule(allow, "User:a", Read, prefixed, "t")}})
		changed <- struct{}{}
		if synctest.Wait(); f.index.Load().version != f.View().ACLsVersion() {
			t.Error("the index is stale")
		}

		for _, subject := range []Subject{{Principal: "User:a"}, {Principal: "User:a", ByPassword: true}} {
			allocations := testing.AllocsPerRun(10, func() { f.Authorize(subject, Action{Read, Topic, "topic"}) })
			if allocations > 0 {
				t.Errorf("a decision for %+v allocates %v times", subject, allocations)
			}
		}
	})
}

// While an operator adds ACLs one by one, each decision about a missing permission would be a loop
// over all of them, and the next index would wait for thousands of those.
func TestNextIndexDoesNotWaitForTheMissingPermissions(t *testing.T) {
	const missing = 100
	f := newFixture(t, Config{})
	for i := range missing {
		f.Authorize(Subject{Principal: "User:a"}, Action{Read, Topic, fmt.Sprint("t", i)})
	}
	f.apply(&metadata.CreateACLs{ACLs: []metadata.ACL{rule(allow, "User:a", Read, prefixed, "t")}})
	views := []*metadata.View{f.View()}
	f.apply(&metadata.CreateACLs{ACLs: []metadata.ACL{rule(allow, "User:b", Read, prefixed, "t")}})
	views = append(views, f.View())
	calls := 0
	f.config.View = func() *metadata.View { // the second change comes once the index has the first
		calls++
		return views[min(calls-1, 1)]
	}
	if f.refresh(); calls >= missing {
		t.Errorf("the metadata was read %d times with a stale index", calls)
	}
	if f.refresh(); len(f.missing.seen) > 0 {
		t.Errorf("%d entries are left of what an ACL now allows", len(f.missing.seen))
	}
}

// Any client can ask this with each InitProducerId, which its quota counts like any other request.
func TestSomeWriteNeedsNoLoopOverTheACLs(t *testing.T) {
	f := newFixture(t, Config{})
	acls := []metadata.ACL{rule(allow, "User:a", Write, literal, "t"), rule(deny, "User:denied", Write, literal, "*")}
	for i := range 100 {
		elsewhere := rule(allow, "User:elsewhere", Write, literal, fmt.Sprint("t", i))
		elsewhere.Host = "10.0.0.2"
		acls = append(acls, elsewhere, rule(allow, "User:denied", Write, literal, fmt.Sprint("t", i)))
	}
	f.apply(&metadata.CreateACLs{ACLs: acls})
	f.refresh()
	// This view has the same version and no ACLs, so only the index knows them.
	empty, calls := newFixture(t, Config{}), 0
	empty.apply(&metadata.CreateACLs{})
	f.config.View = func() *metadata.View { calls++; return empty.View() }
	for principal, want := range map[string]bool{"User:a": true, "User:b": false, "User:denied": false, "User:elsewhere": false} {
		calls = 0
		if got := f.AllowsSomeWrite(Subject{Principal: principal, Host: ParseHost("10.0.0.1")}); got != want || calls > 3 {
			t.Errorf("%s: %t, after reading the metadata %d times", principal, got, calls)
		}
	}
}

func TestConnectionWithoutAPrincipalIsDenied(t *testing.T) {
	f := newFixture(t, Config{AllowIfNoACL: true})
	if f.Allowed(Subject{}, OnCluster(Describe)) || !f.Allowed(Subject{Principal: principals.Anonymous}, OnCluster(Describe)) {
		t.Error("allow.everyone.if.no.acl.found must allow every principal, and nobody else")
	}
}

func TestDenialsAreRecordedWithinLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{})
		f.mode = metadata.AuthorizerLog
		flood := func(principal string) {
			for i := range maxMissingPerSender + 1 {
				if f.Authorize(Subject{Principal: principal}, Action{Read, Topic, fmt.Sprint("t", i)}) != nil {
					t.Fatal("mode log has denied an action")
				}
			}
		}
		flood("User:0")
		f.Authorize(Subject{Principal: "User:quiet"}, Action{Read, Group, "g"})
		if report := f.Missing(); len(report.Missing) != maxMissingPerSender+1 || report.Dropped != 1 || report.Missing[maxMissingPerSender].Name != "g" {
			t.Errorf("after one principal's flood there are %d entries, and %d were dropped", len(report.Missing), report.Dropped)
		}
		for i := range maxMissing / maxMissingPerSender {
			flood(fmt.Sprint("User:", i+1))
		}
		if n, lines := len(f.Missing().Missing), strings.Count(f.log.String(), "\n"); n != maxMissing || lines != f.lines.Lines || f.Counts().Denied != 0 || f.Counts().Logged <= maxMissing {
			t.Errorf("%d entries, %d lines in the log, counts %+v", n, lines, f.Counts())
		}
		f.apply(&metadata.CreateACLs{ACLs: []metadata.ACL{rule(allow, principals.Everyone, Read, prefixed, "t")}})
		if f.refresh(); len(f.missing.seen) != 1 || len(f.missing.byPrincipal) != 1 {
			t.Errorf("%d entries are left of what an ACL now allows", len(f.missing.seen)-1)
		}
	})
}

func TestReduceLeavesOutWhatIsIncluded(t *testing.T) {
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	blocked := rule(deny, "User:b", Read, literal, "t")
	var got []string
	for _, m := range Reduce([]Missing{
		{Principal: "User:a", Action: Action{Write, Topic, "t"}, Host: "new", Last: late}, {Principal: "User:a", Action: Action{Write, Topic, "t"}, Host: "old", Last: early},
		{Principal: "User:a", Action: Action{Describe, Topic, "t"}}, {Principal: "User:a", Action: Action{Describe, Topic, "u"}},
		{Principal: "User:a", Action: OnCluster(IdempotentWrite)}, {Principal: "User:b", Action: OnCluster(IdempotentWrite)},
		{Principal: "User:b", Action: Action{Read, Topic, "t"}, DeniedBy: blocked}, {Principal: "User:b", Action: Action{Describe, Topic, "t"}},
	}) {
		got = append(got, m.Principal+" "+m.Action.String()+m.Host)
	}
	want := []string{`User:a Write on topic "t"new`, `User:a Describe on topic "u"`, `User:b Read on topic "t"`, `User:b Describe on topic "t"`, "User:b IdempotentWrite on the cluster"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestValidateNamesTheMistake(t *testing.T) {
	for want, change := range map[string]func(*metadata.ACL){
		"":                   func(a *metadata.ACL) { a.ResourceType, a.Resource, a.Host = int8(Group), "a*", "0:0:0:0:0:0:0:1" },
		"resource type 1":    func(a *metadata.ACL) { a.ResourceType = 1 },
		"pattern type 2":     func(a *metadata.ACL) { a.PatternType = 2 },
		"operation 1":        func(a *metadata.ACL) { a.Operation = 1 },
		"permission type 1":  func(a *metadata.ACL) { a.Permission = 1 },
		"1024 bytes":         func(a *metadata.ACL) { a.Resource = strings.Repeat("x", 1025) },
		"has no name":        func(a *metadata.ACL) { a.Resource = "" },
		"control characters": func(a *metadata.ACL) { a.Resource = "t\r" },
		"is kafka-cluster":   func(a *metadata.ACL) { a.ResourceType = int8(Cluster) },
		"a prefix without *": func(a *metadata.ACL) { a.Resource = "orders-*" },
		"use a literal *":    func(a *metadata.ACL) { a.Resource, a.PatternType = "*", prefixed },
		"one IP address":     func(a *metadata.ACL) { a.Host = "10.0.0.0/8" },
		"want User:NAME":     func(a *metadata.ACL) { a.Principal = "user:alice" },
	} {
		a := rule(deny, "User:a", Read, literal, "t")
		change(&a)
		if err := Validate(a); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", a, err, want)
		}
	}
}

func FuzzCheck(f *testing.F) {
	f.Add([]byte(`{"principal":"User:a","host":"::1","operation":"READ","resource_type":"TOPIC","resource":"t"}`))
	f.Add([]byte(`{"principal":"User:b","operation":"ALTER","resource_type":"CLUSTER"}`))
	f.Add([]byte(`{"principal":"a","host":"x","operation":"ALL"`))
	fixture := newFixture(f, Config{})
	fixture.apply(&metadata.CreateACLs{ACLs: []metadata.ACL{rule(allow, "User:a", Read, prefixed, "t")}})
	f.Fuzz(func(t *testing.T, question []byte) {
		if answer, err := fixture.Check(question); answer.Allowed && (err != nil || answer.ACL.Principal != "User:a") || fixture.Counts() != (Counts{}) {
			t.Errorf("%+v, %v", answer, err)
		}
	})
}

// BenchmarkDecide has 10,000 ACLs, a half of them prefixes of 40 lengths.
func BenchmarkDecide(b *testing.B) {
	f, acls := newFixture(b, Config{}), []metadata.ACL{}
	for i := range 5000 {
		principal := fmt.Sprint("User:", i%100)
		acls = append(acls, rule(allow, principal, Read, literal, fmt.Sprint("orders.europe.payments-", i)), rule(deny, principal, Read, prefixed, fmt.Sprint(strings.Repeat("o", i%40), i)))
	}
	f.apply(&metadata.CreateACLs{ACLs: acls})
	decide := func(b *testing.B) {
		for b.Loop() {
			f.Decide(Subject{Principal: "User:7"}, Action{Read, Topic, "orders.europe.payments-7"})
		}
	}
	b.Run("stale", decide)
	b.Run("rebuild", func(b *testing.B) {
		for b.Loop() {
			f.index.Store(newIndex(f.View()))
		}
	})
	f.refresh()
	b.Run("indexed", decide)
}
