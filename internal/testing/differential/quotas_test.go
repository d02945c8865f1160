//go:build differential

package differential

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type quotaEntry = kmsg.AlterClientQuotasRequestEntry

// quotaOf reads an entity written as "user=a client-id", where a type alone is its default, and
// operations written as key=value, or key to remove it.
func quotaOf(entity string, operations ...string) (entry quotaEntry) {
	for part := range strings.FieldsSeq(entity) {
		kind, name, named := strings.Cut(part, "=")
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: map[bool]*string{true: &name}[named]})
	}
	for _, operation := range operations {
		key, text, set := strings.Cut(operation, "=")
		value, _ := strconv.ParseFloat(text, 64) // 0 for a removal
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: value, Remove: !set})
	}
	return entry
}

func alterQuotas(entries ...quotaEntry) *kmsg.AlterClientQuotasRequest {
	return latest(&kmsg.AlterClientQuotasRequest{Entries: entries})
}

// describeQuotas reads components as quotaOf reads an entity. The name * matches any.
func describeQuotas(components ...string) *kmsg.DescribeClientQuotasRequest {
	req := latest(&kmsg.DescribeClientQuotasRequest{})
	for _, part := range quotaOf(strings.Join(components, " ")).Entity {
		c := kmsg.DescribeClientQuotasRequestComponent{EntityType: part.Type, Match: part.Name}
		if part.Name == nil {
			c.MatchType = kmsg.QuotasMatchTypeDefault
		} else if *part.Name == "*" {
			c.MatchType, c.Match = kmsg.QuotasMatchTypeAny, nil
		}
		req.Components = append(req.Components, c)
	}
	return req
}

// deleteQuotas removes all quotas that the scene sees, from both brokers.
func (s *scene) deleteQuotas() {
	for _, c := range []*conn{s.side.kafka, s.side.millrace} {
		req := alterQuotas()
		for _, e := range mustCall[*kmsg.DescribeClientQuotasResponse](s, c, describeQuotas()).Entries {
			var entry quotaEntry
			for _, part := range e.Entity {
				entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: part.Type, Name: part.Name})
			}
			for _, value := range e.Values {
				entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: value.Key, Remove: true})
			}
			if key, _ := securityKey(e); !s.compare.Foreign(key) {
				req.Entries = append(req.Entries, entry)
			}
		}
		mustCall[kmsg.Response](s, c, req)
	}
	s.settle()
}

// A rate that throttles no scene, for the defaults.
const ample = "=2000000000"

func TestAlterOddQuotas(t *testing.T) {
	s := newSecureScene(t)
	t.Cleanup(s.deleteQuotas)
	rate, entities := "producer_byte_rate"+ample, 0
	fresh := func(key string) string {
		if entities++; key == "connection_creation_rate" {
			return fmt.Sprint("ip=10.0.1.", entities)
		}
		return fmt.Sprint("user=", s.name("u"), entities)
	}
	try := func(label string, entries ...quotaEntry) {
		t.Helper()
		s.try(at(nth(s.requests, kmsg.AlterClientQuotas), alterQuotas(entries...)), label)
	}
	user := fresh("")
	for _, entity := range []string{"", "user=", "client-id=", "ip=", "group=a", "=a", "User=a", user + " ip=10.0.0.1", "client-id ip",
		user + " group=a", user + "/ü%20<default>", "user=<default>", "ip=10.0.0.1", "ip=::1", "ip=1.2.3.4/8"} {
		try("", quotaOf(entity, rate))
		try("", quotaOf(entity, "connection_creation_rate"+ample))
	}
	for _, key := range []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate", "nope", ""} {
		for _, value := range []string{"", "=0", "=-1", "=0.5", "=1", "=2147483648", "=1e19"} {
			try("", quotaOf(fresh(key), key+value))
		}
		for _, value := range []string{"=NaN", "=Inf"} {
			req := alterQuotas(quotaOf(fresh(key), key+value))
			req.ValidateOnly = true
			s.try(req, "a quota is no finite number")
		}
	}
	try("")
	try("", quotaOf(fresh("")))
	try("", quotaOf(fresh(""), rate, "nope=1"), quotaOf(fresh(""), rate, "nope"))
	try("", quotaOf(fresh(""), rate, rate))
	try("", quotaOf(fresh(""), rate, "producer_byte_rate"))
	s.settle()
	s.do(describeQuotas())

	try("an entity is named twice, or has a type twice", quotaOf(user+" "+user+"2", rate))
	try("an entity is named twice, or has a type twice", quotaOf(user, rate), quotaOf(user, "consumer_byte_rate=5"))
	try("an ip is a host name", quotaOf("ip=localhost", "connection_creation_rate"+ample))
	s.settle()
}

func TestDescribeQuotas(t *testing.T) {
	s := newSecureScene(t)
	t.Cleanup(s.deleteQuotas)
	user, client := "user="+s.name("u"), "client-id="+s.name("c")
	req := alterQuotas(quotaOf("ip=10.0.0.1", "connection_creation_rate=5"), quotaOf("ip", "connection_creation_rate"+ample))
	for _, entity := range []string{user, client, "user", "client-id", user + " " + client, user + " client-id", "user " + client, "user client-id"} {
		req.Entries = append(req.Entries, quotaOf(entity, "producer_byte_rate"+ample, "request_percentage=100000.5"))
	}
	req.ValidateOnly = true
	s.must(req)
	s.do(describeQuotas())
	req.ValidateOnly = false
	s.must(req)
	s.must(alterQuotas(quotaOf(user, "producer_byte_rate", "consumer_byte_rate=7")))
	for _, v := range versions(kmsg.DescribeClientQuotas) {
		for _, first := range []string{"", user, "user", "user=*", "user=nobody", "user=", "ip", "ip=*", "ip=10.0.0.1", "ip=nonsense", "group=a", "=a"} {
			for _, second := range []string{"", client, "client-id", "client-id=*", "user=*"} {
				for _, strict := range []bool{false, true} {
					filter := at(v, describeQuotas(first, second))
					filter.Strict = strict
					s.do(filter)
				}
			}
		}
		for kind := range kmsg.QuotasMatchType(4) {
			for _, name := range []*string{nil, new("a")} {
				s.do(&kmsg.DescribeClientQuotasRequest{Version: v, Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "user", MatchType: kind, Match: name}}})
			}
		}
	}
}

// Each broker is asked to move replicas to the directory that it has, and to others.
func TestAlterReplicaLogDirs(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 1)
	for _, v := range versions(kmsg.AlterReplicaLogDirs) {
		for _, name := range []string{topic, s.name("absent"), ""} {
			for _, dir := range []string{"/none", "relative", ""} {
				s.do(at(v, moveToDir(dir, name, 0, 9, -1)))
			}
			toOwn := func(c *conn) kmsg.Response {
				dir := mustCall[*kmsg.DescribeLogDirsResponse](s, c, latest(&kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}})).Dirs[0].Dir
				return mustCall[kmsg.Response](s, c, at(v, moveToDir(dir, name, 0, 9, -1)))
			}
			e := &exchange{client: s.client, req: at(v, moveToDir("its own", name, 0, 9, -1)), kafka: toOwn(s.kafka), millrace: toOwn(s.millrace)}
			e.judge(e.differences())
		}
		s.do(&kmsg.AlterReplicaLogDirsRequest{Version: v})
		s.do(at(v, moveToDir("/none", topic)))
		s.do(at(v, moveToDir("/none", topic, 0, 0)), "a partition is moved twice")
	}
}
