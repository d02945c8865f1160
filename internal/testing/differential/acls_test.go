//go:build differential

package differential

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// askOperations has a user ask for the authorized operations on the cluster, and on topics and groups.
func (c *client) askOperations(names ...string) {
	c.scene.t.Helper()
	metadata := &kmsg.MetadataRequest{Version: 10, IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true}
	for _, name := range names {
		metadata.Topics = append(metadata.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		c.do(c.scene.produceRequest(name, 9, newBatch(1).encode()))
		c.do(c.scene.fetchRequest(name, 0, 0))
	}
	c.do(metadata)
	c.do(latest(&kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true}))
	c.do(latest(&kmsg.DescribeGroupsRequest{Groups: names, IncludeAuthorizedOperations: true}))
	c.do(latest(&kmsg.DescribeTransactionsRequest{TransactionalIDs: names}))
	c.do(latest(kmsg.NewPtrInitProducerIDRequest()))
}

// namesInUse creates a topic and a group of each name.
func (s *scene) namesInUse(suffixes ...string) (names []string) {
	for _, suffix := range suffixes {
		name := s.createTopic(suffix, 1)
		s.must(commitOf(s, 9, name, name, 0, 0))
		names = append(names, name)
	}
	return names
}

var allOperations = []string{"All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction", "DescribeConfigs",
	"AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens"}

// An allow includes some other operations, and a deny includes none.
func TestImpliedOperations(t *testing.T) {
	s := newSecureScene(t)
	names := s.namesInUse("a")
	everywhere := func(op string) []string {
		return []string{op + " Topic a", op + " Group a", op + " TransactionalId a", op + " Cluster"}
	}
	var cases [][]string
	for _, op := range allOperations {
		cases = append(cases, everywhere(op), append(everywhere(op), everywhere("Describe")...), append(everywhere("deny "+op), everywhere("All")...))
	}
	for _, user := range s.usersWith("u", cases...) {
		user.askOperations(names...)
	}
}

// S10: a deny wins over any allow, however long their patterns are.
func TestPatternsAndHosts(t *testing.T) {
	s := newSecureScene(t)
	names := s.namesInUse("a", "ab", "abc", "b")
	for _, user := range s.usersWith("u", [][]string{
		{"All Topic ab"}, {"All Topic ab*"}, {"All Topic *"}, {"All Topic AB*"}, {"All Group *"}, {"All Group a*", "deny Read Group ab"},
		{"All Topic abc", "deny All Topic a*"}, {"All Topic a*", "deny Write Topic ab*"}, {"All Topic ab*", "deny Describe Topic *"},
		{"Write Topic ab", "deny Write Topic ab"}, {"Write Topic ab*", "deny Write Topic ab"}, {"Write Topic ab*", "deny Write Topic a*"},
		{"Write Topic *", "deny Write Topic a*"}, {"Write Topic a", "deny All Topic *"}, {"Write Topic a", "deny IdempotentWrite Cluster"},
		{"All Topic a from 127.0.0.1", "All Topic b from 10.0.0.1"}, {"Write Topic a from 10.0.0.1"},
		{"All Topic *", "deny Read Topic a from 127.0.0.1", "deny Read Topic b from 10.0.0.1"},
		{"All TransactionalId a*", "deny Describe TransactionalId ab"},
	}...) {
		user.askOperations(names...)
	}
	// These change under one connection, which has been allowed and denied before.
	user := s.userWith("changing")
	me := "User:" + user.kafka.account.name
	for _, acls := range [][]aclCreation{
		{s.acl("User:*", "All Topic a*"), s.acl(me, "deny Read Topic ab")},
		{s.acl(me, "All Topic a*"), s.acl("User:*", "deny Write Topic ab*")},
		{s.acl("User:"+strings.ToUpper(me[5:]), "All Topic *"), s.acl(me[:len(me)-1]+"*", "All Topic *")},
		{s.acl("User:admin", "deny All Topic *"), s.acl("User:admin", "deny All Group *")},
	} {
		s.must(createACLsOf(acls...))
		user.askOperations(names...)
		s.askOperations(names...)
		s.must(deleteACLsOf(anyACL))
	}
}

func TestAutomaticCreationNeedsRights(t *testing.T) {
	s := newSecureScene(t)
	for i, user := range s.usersWith("u", [][]string{nil, {"Describe Topic *"}, {"Create Topic *"}, {"Create Cluster"}, {"Describe Topic *", "Create Topic *"},
		{"Describe Topic *", "Create Cluster", "deny Create Topic *"}}...) {
		for _, v := range []int16{0, 13} {
			name := s.name(fmt.Sprint("new", i, "-", v))
			topics := []kmsg.MetadataRequestTopic{{Topic: &name}, {Topic: new(s.name("a/b"))}}
			user.do(&kmsg.MetadataRequest{Version: v, AllowAutoTopicCreation: true, Topics: topics}, "the request creates the topic")
			s.eventually(&kmsg.MetadataRequest{Version: 4, Topics: topics}, nil)
		}
	}
}

// Lists and pages show nothing of a topic that the user may not describe.
func TestHiddenTopics(t *testing.T) {
	s := newSecureScene(t)
	names := s.namesInUse("a", "b", "c", "d")
	user := s.userWith("u", "Read Topic a", "Read Topic c", "Read Group *", "Describe TransactionalId *", "Create Topic *")
	for _, cursor := range []*kmsg.DescribeTopicPartitionsRequestCursor{nil, {Topic: names[1]}, {Topic: names[2]}} {
		user.do(&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1, Cursor: cursor})
		user.do(&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1, Cursor: cursor,
			Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: names[0]}, {Topic: names[1]}, {Topic: names[2]}, {Topic: names[3]}}})
	}
	for _, v := range versions(kmsg.OffsetFetch) {
		req, other := offsetFetchOf(s, v, names[1], names[0], 0), offsetFetchOf(s, v, names[1], names[1], 0)
		req.Topics, req.Groups[0].Topics = append(req.Topics, other.Topics...), append(req.Groups[0].Topics, other.Groups[0].Topics...)
		user.do(req)
	}
	p := s.newTransactor("p")
	p.do(mixed(p.addRequest(3, names[0], 0), p.addRequest(3, names[1], 0)))
	user.do(p.describeRequest())
	p.do(p.endRequest(3, false))
	for _, v := range versions(kmsg.CreateTopics) {
		user.do(at(v, createTopicsRequest(names[1], 1)))
	}
	user.do(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("__consumer_offsets")}, {Topic: new("a/b")}, {Topic: new("")}}})
}

// A running consumer gets no record once it has lost Read, also in a fetch session that names no topic.
func TestFetchSessionLosesItsRight(t *testing.T) {
	s := newSecureScene(t)
	topic := s.createTopic("t", 1)
	for _, v := range []int16{12, 18} {
		user := s.userWith(fmt.Sprint("u", v), "Read Topic t")
		req := at(v, s.fetchRequest(topic, 0, 0))
		req.SessionEpoch = 0
		req.SessionID = user.must(req).(*kmsg.FetchResponse).SessionID
		s.must(deleteACLsOf(anyACL))
		s.must(s.produceRequest(topic, 0, newBatch(1).encode()))
		req.SessionEpoch, req.Topics = 1, nil
		user.do(req)
		user.grant("Read Topic t")
		req.SessionEpoch = 2
		user.do(req)
	}
}

// S11: a replica id gives a fetch no more rights than it has without.
func TestFetchAsFollowerWithRights(t *testing.T) {
	s := newSecureScene(t)
	topic := s.createTopic("t", 1)
	for i, acls := range [][]string{nil, {"Read Topic t"}, {"ClusterAction Cluster"}} {
		req := at(12, s.fetchRequest(topic, 0, 0))
		req.ReplicaID = 2
		s.userWith(fmt.Sprint("u", i), acls...).do(req, "a fetch with a replica id meets ACLs")
	}
}

func TestTransactionWithTheDocumentedRights(t *testing.T) {
	s := newSecureScene(t)
	in, out, group := s.createTopic("in", 1), s.createTopic("out", 1, oneSegment), s.name("g")
	s.client = s.userWith("u", "Write TransactionalId p", "Write Topic out", "Read Topic in", "Read Group g")
	p := s.newTransactor("p")
	s.do(mixed(p.addRequest(3, out, 0), p.addRequest(3, in, 0)))
	p.do(p.addRequest(3, out, 0))
	p.do(p.produceRequest(11, out, 0, 0))
	p.do(p.addGroupRequest(3, group))
	s.do(mixed(p.commitRequest(3, group, in, 5, 0), p.commitRequest(3, group, out, 5, 0)))
	p = p.do(p.endRequest(3, true))
	s.do(mixed(p.produceRequest(addingProduce, out, 0, 2), p.produceRequest(addingProduce, in, 0, 0)))
	s.do(mixed(p.commitRequest(addingCommit, group, in, 6, 0), p.commitRequest(addingCommit, group, out, 6, 0)))
	s.do(p.describeRequest())
	p = p.do(p.endRequest(raisingEnd, true))
	s.side.do(offsetFetchOf(s, 9, group, ""))

	// The transactional id of a Produce is checked if a batch is transactional.
	plain := s.produceRequest(out, 0, newBatch(1).encode())
	plain.TransactionID = new(s.name("other"))
	s.do(plain, "a Produce without a transactional batch names a transactional id")
	nameless := p.produceRequest(11, out, 0, 0)
	nameless.TransactionID = nil
	s.do(nameless)
}

func TestGroupsWithTheDocumentedRights(t *testing.T) {
	s := newSecureScene(t)
	seen, hidden := s.createTopic("seen", 1), s.createTopic("hidden", 1)
	s.createTopic("seen-by-pattern", 1)
	s.client = s.userWith("u", "Read Topic seen*", "Read Group g*")
	join := joinOf(9, s.name("g-classic"), seen, hidden)
	s.must(syncOf(5, join, joinAlone(s, join), assignmentOf(seen, 0)))
	s.must(describeOf(join.Group))

	group := s.name("g-consumer")
	s.newConsumer(group, "a").join(seen, hidden)
	s.newConsumer(group, "a").join(seen).confirm()
	describe := latest(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}, IncludeAuthorizedOperations: true})
	s.must(describe)
	s.side.must(s.newConsumer(group, "b").joinRequest(hidden))
	s.do(describe)

	byPattern := s.newConsumer(s.name("g-pattern"), "a")
	req := byPattern.joinRequest(seen)
	req.SubscribedTopicRegex = new(s.prefix + ".*")
	byPattern.do(req, "a member subscribes to a pattern")
	err := poll("Kafka to match the pattern", func() (bool, error) {
		resp := mustCall[*kmsg.ConsumerGroupHeartbeatResponse](s, s.kafka, byPattern.request())
		byPattern.epoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.Topics) > 1 || len(byPattern.assigned) > 1, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*conn{s.side.kafka, s.side.millrace} {
		resp := mustCall[*kmsg.ConsumerGroupDescribeResponse](s, c, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{byPattern.group}})
		if topics := resp.Groups[0].Members[0].TargetAssignment.TopicPartitions; len(topics) != 2 || strings.Contains(Format(topics), hidden) {
			t.Errorf("the pattern has matched %s at %s", Format(topics), c.address)
		}
	}
}

// oddACLs are changes to a valid ACL. Those with a label are accepted differences.
var oddACLs = []struct {
	change func(*aclCreation)
	label  string
}{
	{func(a *aclCreation) {}, ""},
	{func(a *aclCreation) { a.ResourceName = "" }, ""},
	{func(a *aclCreation) { a.ResourceName += "/ ü" }, ""},
	{func(a *aclCreation) { a.ResourceType = kmsg.ACLResourceTypeCluster }, ""},
	{func(a *aclCreation) {
		a.ResourceType, a.ResourceName, a.ResourcePatternType = kmsg.ACLResourceTypeCluster, "kafka-cluster", 4
	}, ""},
	{func(a *aclCreation) { a.ResourceType, a.ResourceName = kmsg.ACLResourceTypeGroup, a.ResourceName+"*" }, ""},
	{func(a *aclCreation) { a.Principal = "alice" }, ""},
	{func(a *aclCreation) { a.Principal = "" }, ""},
	{func(a *aclCreation) { a.Principal = "User:CN=a,O=b:c" }, ""},
	{func(a *aclCreation) { a.Host = "::1" }, ""},
	{func(a *aclCreation) { a.Host = "0:0:0:0:0:0:0:1" }, ""},
	{func(a *aclCreation) { a.Principal = "Group:staff" }, ""},
	{func(a *aclCreation) { a.Principal = "Role:staff" }, neverMatches},
	{func(a *aclCreation) { a.Principal = "user:alice" }, neverMatches},
	{func(a *aclCreation) { a.Principal = "User:" }, neverMatches},
	{func(a *aclCreation) { a.Host = "localhost" }, neverMatches},
	{func(a *aclCreation) { a.Host = "10.0.0.0/8" }, neverMatches},
	{func(a *aclCreation) { a.Host = "" }, neverMatches},
	{func(a *aclCreation) { a.ResourceName += "*" }, neverMatches},
	{func(a *aclCreation) { a.ResourceName, a.ResourcePatternType = "*", 4 }, neverMatches},
	{func(a *aclCreation) { a.ResourceName += strings.Repeat("x", 1024) }, oddText},
	{func(a *aclCreation) { a.Principal += "\n" }, oddText},
}

const (
	neverMatches = "no client or topic could match the ACL"
	oddText      = "a name is very long or has a control character"
	unknownType  = "a type or an operation is unknown, or is for filters"
)

// enumerations set each of the four numbers of an ACL or a filter.
var enumerations = []struct {
	set  func(*aclFilter, int8)
	last int8
}{
	{func(f *aclFilter, n int8) { f.ResourceType = kmsg.ACLResourceType(n) }, 7},
	{func(f *aclFilter, n int8) { f.ResourcePatternType = kmsg.ACLResourcePatternType(n) }, 4},
	{func(f *aclFilter, n int8) { f.Operation = kmsg.ACLOperation(n) }, 15},
	{func(f *aclFilter, n int8) { f.PermissionType = kmsg.ACLPermissionType(n) }, 3},
}

func TestCreateOddACLs(t *testing.T) {
	s := newSecureScene(t)
	good := s.acl("User:alice", "Read Topic t")
	for _, e := range enumerations {
		for n := range e.last + 2 {
			f := aclFilter{ResourceType: good.ResourceType, ResourcePatternType: good.ResourcePatternType, Operation: good.Operation, PermissionType: good.PermissionType}
			e.set(&f, n)
			a := good
			a.ResourceType, a.ResourcePatternType, a.Operation, a.PermissionType = f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType
			s.try(at(nth(int(n), kmsg.CreateACLs), createACLsOf(a)), unknownType)
		}
	}
	try := func(differing bool) {
		for _, odd := range oddACLs {
			if a := good; differing == (odd.label != "") {
				odd.change(&a)
				s.try(createACLsOf(a, a), odd.label)
			}
		}
	}
	try(false)
	s.try(createACLsOf())
	s.do(createACLsOf(s.acl("User:bob", "Read Topic t"), aclCreation{ResourceType: 2, ResourcePatternType: 3, Operation: 3, PermissionType: 3, Principal: "User:a", Host: "*"}))
	s.do(describeACLsOf(anyACL))
	try(true)
}

func TestACLFilters(t *testing.T) {
	s := newSecureScene(t)
	create := createACLsOf(s.acl("User:a", "Read Topic ab"), s.acl("User:a", "All Topic ab"), s.acl("User:b", "deny Read Topic ab from 10.0.0.1"),
		s.acl("User:*", "Write Topic a*"), s.acl("User:a", "Write Topic ab*"), s.acl("User:a", "Read Topic abc*"), s.acl("User:b", "Describe Topic *"),
		s.acl("User:a", "Read Group ab"), s.acl("User:a", "Write TransactionalId *"), s.acl("User:b", "Alter Cluster"))
	s.must(create)
	var filters []aclFilter
	add := func(change func(*aclFilter)) {
		f := anyACL
		change(&f)
		filters = append(filters, f)
	}
	for _, e := range enumerations {
		for n := range e.last + 2 {
			add(func(f *aclFilter) { e.set(f, n) })
		}
	}
	for _, name := range []string{s.name("ab"), s.name("abcd"), s.name("a"), "*", "", "kafka-cluster"} {
		for pattern := range kmsg.ACLResourcePatternType(4) {
			add(func(f *aclFilter) { f.ResourceName, f.ResourcePatternType = &name, pattern+1 })
		}
	}
	for _, text := range []string{"User:a", "User:*", "User:c", "a", "", "*", "10.0.0.1"} {
		add(func(f *aclFilter) { f.Principal = &text })
		add(func(f *aclFilter) { f.Host = &text })
	}
	var valid []aclFilter
	for i, f := range filters {
		if e := s.try(at(nth(i, kmsg.DescribeACLs), describeACLsOf(f)), unknownType); accepted(e.millrace) {
			valid = append(valid, f)
		} else {
			s.try(at(nth(i, kmsg.DeleteACLs), deleteACLsOf(f)), unknownType)
		}
	}
	s.try(deleteACLsOf())
	// Each filter of a request lists all that it selects, also what another has selected.
	for i, some := range [][]aclFilter{valid, valid[2:3], valid[len(valid)-4:]} {
		s.do(at(nth(i, kmsg.DeleteACLs), deleteACLsOf(some...)))
		s.do(describeACLsOf(anyACL))
		s.must(create)
	}
}

// Without an authorizer Kafka has no ACLs, and without a login no use for SASL or tokens.
func TestSecurityAPIsWithoutSecurity(t *testing.T) {
	s := newScene(t)
	const off = "ACLs are not enforced"
	s.do(createACLsOf(s.acl("User:a", "Read Topic t")), off)
	s.do(describeACLsOf(anyACL), off)
	s.do(deleteACLsOf(anyACL), off)
	for _, req := range []kmsg.Request{&kmsg.SASLHandshakeRequest{Mechanism: scram256}, &kmsg.SASLAuthenticateRequest{}, &kmsg.CreateDelegationTokenRequest{},
		&kmsg.RenewDelegationTokenRequest{}, &kmsg.ExpireDelegationTokenRequest{}, &kmsg.DescribeDelegationTokenRequest{}} {
		for _, v := range versions(kmsg.Key(req.Key())) {
			s.do(at(v, req), "the client has not logged in")
		}
	}
}
