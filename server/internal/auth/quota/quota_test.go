package quota

import (
	"fmt"
	"hash/maphash"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

var each = metadata.QuotaName{Set: true, Default: true}

func named(name string) metadata.QuotaName { return metadata.QuotaName{Set: true, Name: name} }

// managerOf returns a Manager with producer_byte_rate for some entities.
func managerOf(rates map[metadata.QuotaEntity]float64) *Manager {
	view := metadata.NewState().View()
	m, t := New(func() *metadata.View { return view }, slog.New(slog.DiscardHandler)), newTable(view)
	for entity, rate := range rates {
		t.rates[entity] = [numKinds]float64{ProducedBytes: rate}
	}
	m.table.Store(t)
	return m
}

func TestPrecedenceIsKafkas(t *testing.T) {
	order := []metadata.QuotaEntity{
		{User: named("u"), ClientID: named("c")}, {User: named("u"), ClientID: each}, {User: named("u")},
		{User: each, ClientID: named("c")}, {User: each, ClientID: each}, {User: each},
		{ClientID: named("c")}, {ClientID: each},
	}
	for first, entity := range order {
		rates := map[metadata.QuotaEntity]float64{{User: named("other")}: 99}
		for i := first; i < len(order); i++ {
			rates[order[i]] = float64(i + 1)
		}
		table, seed := managerOf(rates).current(), maphash.MakeSeed()
		got := table.resolve(seed, "u", "c").of[ProducedBytes]
		if got.rate != float64(first+1) || (got.bucket.user != 0) != entity.User.Set || (got.bucket.client != 0) != entity.ClientID.Set {
			t.Errorf("%+v decides, and the rule is %+v", entity, got)
		}
	}
}

func TestClientsShareABucketOnlyAsTheEntitySays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := managerOf(map[metadata.QuotaEntity]float64{{User: each}: 100})
		spend := func(user, clientID string) int32 {
			u := m.Connection().Begin(user, clientID)
			u.Charge(ProducedBytes, 100)
			return u.ThrottleMillis()
		}
		if got := fmt.Sprint(spend("a", "1"), spend("b", "1"), spend("a", "2")); got != "0 0 1000" {
			t.Errorf("throttle times %s", got)
		}
	})
}

// A client that takes a new id for each request must neither fill the memory nor escape its quota.
func TestBucketsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := managerOf(map[metadata.QuotaEntity]float64{{User: each, ClientID: each}: 100})
		c := m.Connection()
		var u Usage
		for i := range maxBuckets + 10 {
			u = c.Begin("u", strconv.Itoa(i))
			u.Charge(ProducedBytes, 100)
		}
		if n := len(m.buckets.byKey); n != maxBuckets+1 || u.ThrottleMillis() != 9000 {
			t.Errorf("%d buckets, throttled for %d ms", n, u.ThrottleMillis())
		}
		u = m.Connection().Begin("another", "1")
		if u.Charge(ProducedBytes, 100); u.ThrottleMillis() != 0 {
			t.Error("another user pays for the flood")
		}
		<-time.After(2 * sweepInterval)
		if u.Charge(ProducedBytes, 1); len(m.buckets.byKey) != 1 {
			t.Errorf("%d buckets are left after a quiet time", len(m.buckets.byKey))
		}
	})
}

func TestFloodOfClientIDsThrottlesNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := managerOf(map[metadata.QuotaEntity]float64{{ClientID: each}: 100, {ClientID: named("fast")}: 10_000})
		m.current().rates[metadata.QuotaEntity{IP: each}] = [numKinds]float64{Connections: 1}
		spend := func(user, clientID string, bytes float64) int32 {
			u := m.Connection().Begin(user, clientID)
			u.Charge(ProducedBytes, bytes)
			return u.ThrottleMillis()
		}
		for i := range maxBuckets + 10 {
			spend("u", strconv.Itoa(i), 100)
		}
		if got := fmt.Sprint(spend("u", "next", 100), spend("another", "app", 100), spend("u", "fast", 10_000)); got != "10000 0 0" {
			t.Errorf("throttle times %s", got)
		}
		for _, address := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
			if delay, ok := m.Accept(address); delay > 0 || !ok {
				t.Errorf("the first connection from %s waits %v, accepted: %t", address, delay, ok)
			}
		}
	})
}

func TestThrottleTimeIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := managerOf(map[metadata.QuotaEntity]float64{{User: each}: math.SmallestNonzeroFloat64}).Connection()
		u := c.Begin("u", "")
		if u.Charge(ProducedBytes, 1e8); u.ThrottleMillis() != 60_000 || c.Delay() != time.Minute {
			t.Errorf("throttled for %d ms, held for %v", u.ThrottleMillis(), c.Delay())
		}
	})
}

func TestClientWithoutAQuotaAllocatesNothing(t *testing.T) {
	for _, rates := range []map[metadata.QuotaEntity]float64{nil, {{User: named("other")}: 1}} {
		c := managerOf(rates).Connection()
		if n := testing.AllocsPerRun(100, func() {
			u := c.Begin("u", "c")
			u.Charge(ProducedBytes, 1e9)
			if u.ThrottleMillis() != 0 || c.Delay() != 0 {
				t.Error("throttled")
			}
		}); n != 0 {
			t.Errorf("%v allocations", n)
		}
	}
}

// entry parses such as "user=a client-id" and "producer_byte_rate=1 request_percentage".
func entry(entity, ops string) (e kmsg.AlterClientQuotasRequestEntry) {
	for field := range strings.FieldsSeq(entity) {
		entityType, name, hasName := strings.Cut(field, "=")
		if e.Entity = append(e.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: entityType}); hasName {
			e.Entity[len(e.Entity)-1].Name = &name
		}
	}
	for field := range strings.FieldsSeq(ops) {
		key, text, set := strings.Cut(field, "=")
		value, _ := strconv.ParseFloat(text, 64)
		e.Ops = append(e.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: value, Remove: !set})
	}
	return e
}

func TestAlterationsNameTheMistake(t *testing.T) {
	for _, c := range []struct{ entity, ops, want string }{
		{"user=a client-id", "producer_byte_rate=1 request_percentage=0.5 consumer_byte_rate unknown", "<nil>"},
		{"", "", "the entity is empty"},
		{"topic=t", "", "unknown entity type"},
		{"user=a user=b", "", "more than one user"},
		{"user=", "", "is empty"},
		{"user ip", "", "cannot be combined"},
		{"ip=10.0.0.0/8", "", "no IP address"},
		{"ip", "producer_byte_rate=1", "only connection_creation_rate"},
		{"user", "connection_creation_rate=1", "only producer_byte_rate"},
		{"user", "speed=1", `no quota "speed"`},
		{"user", "producer_byte_rate=1 producer_byte_rate", "more than once"},
		{"user", "producer_byte_rate=0", "above 0"},
		{"user", "request_percentage=NaN", "above 0"},
		{"user", "request_percentage=Inf", "above 0"},
		{"user", "producer_byte_rate=1.5", "whole number"},
		{"ip", "connection_creation_rate=3e9", "up to 2147483647"},
	} {
		a := Alterations(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry(c.entity, c.ops)}})[0]
		if !strings.Contains(fmt.Sprint(a.Err), c.want) {
			t.Errorf("%s: %s: got %v, want %s", c.entity, c.ops, a.Err, c.want)
		}
	}
	twice := Alterations(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry("ip=::ffff:10.0.0.1", ""), entry("ip=10.0.0.1", "")}})
	if twice[0].Err == nil || twice[1].Err == nil {
		t.Error("an address in two spellings is altered twice")
	}
}

func TestFilters(t *testing.T) {
	entities := []metadata.QuotaEntity{{User: named("a")}, {User: each}, {User: named("a"), ClientID: each}, {IP: named("::1")}}
	component := func(entityType string, match kmsg.QuotasMatchType, name *string) []kmsg.DescribeClientQuotasRequestComponent {
		return []kmsg.DescribeClientQuotasRequestComponent{{EntityType: entityType, MatchType: match, Match: name}}
	}
	for i, c := range []struct {
		components []kmsg.DescribeClientQuotasRequestComponent
		strict     bool
		want       string
	}{
		{nil, false, "0123"}, {nil, true, ""},
		{component("user", 0, new("a")), false, "02"}, {component("user", 0, new("a")), true, "0"},
		{component("user", 1, nil), false, "1"}, {component("user", 2, nil), true, "01"},
		{component("ip", 0, new("0:0:0:0:0:0:0:1")), true, "3"},
		{component("user", 0, nil), false, "INVALID_REQUEST"}, {component("user", 1, new("a")), false, "INVALID_REQUEST"},
		{component("user", 3, nil), false, "INVALID_REQUEST"},
		{append(component("user", 2, nil), component("ip", 2, nil)...), false, "INVALID_REQUEST"},
		{append(component("user", 2, nil), component("user", 1, nil)...), false, "INVALID_REQUEST"},
	} {
		f, code, _ := filterOf(&kmsg.DescribeClientQuotasRequest{Components: c.components, Strict: c.strict})
		got := ""
		for j, e := range entities {
			if f.matches(e) {
				got += strconv.Itoa(j)
			}
		}
		if code != nil {
			got = code.Message
		}
		if got != c.want {
			t.Errorf("filter %d selects %q, want %q", i, got, c.want)
		}
	}
}
