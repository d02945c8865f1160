//go:build differential

package differential

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The brokers' assignors need not agree, so in these scenes no two members subscribe to one topic.
// Partitions move when the subscriptions change.

type (
	heartbeat  = kmsg.ConsumerGroupHeartbeatRequest
	ownedTopic = kmsg.ConsumerGroupHeartbeatRequestTopic
)

// A consumer is a member of a group of KIP-848, as Kafka's responses have left it.
type consumer struct {
	s         *scene
	group, id string
	instance  *string
	epoch     int32
	assigned  []ownedTopic
	// unconfirmed says that the consumer has not named its partitions since they changed.
	unconfirmed bool
}

func (s *scene) newConsumer(group, id string) *consumer {
	return &consumer{s: s, group: group, id: id, assigned: []ownedTopic{}}
}

// request is a heartbeat that changes nothing.
func (c *consumer) request() *heartbeat {
	return &heartbeat{Version: 1, Group: c.group, MemberID: c.id, MemberEpoch: c.epoch, InstanceID: c.instance, RebalanceTimeoutMillis: -1}
}

func (c *consumer) joinRequest(topics ...string) *heartbeat {
	req := c.request()
	req.MemberEpoch, req.RebalanceTimeoutMillis = 0, groupTimeoutMillis
	req.SubscribedTopicNames, req.Topics = append([]string{}, topics...), []ownedTopic{}
	return req
}

// do sends a heartbeat, and takes over what the response says.
func (c *consumer) do(req *heartbeat, labels ...string) *consumer {
	c.s.t.Helper()
	resp := ask[*kmsg.ConsumerGroupHeartbeatResponse](c.s, req, labels...)
	if resp.ErrorCode != 0 {
		return c
	}
	c.unconfirmed = resp.Assignment != nil || c.unconfirmed && req.Topics == nil
	if c.id, c.epoch = *resp.MemberID, resp.MemberEpoch; resp.Assignment != nil {
		c.assigned = []ownedTopic{}
		for _, t := range resp.Assignment.Topics {
			c.assigned = append(c.assigned, ownedTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return c
}

func (c *consumer) join(topics ...string) *consumer {
	c.s.t.Helper()
	return c.do(c.joinRequest(topics...))
}

func (c *consumer) subscribe(topics ...string) *consumer {
	c.s.t.Helper()
	req := c.request()
	req.SubscribedTopicNames = append([]string{}, topics...)
	return c.do(req)
}

// confirm tells the coordinator that the consumer owns what it was assigned, and no more.
func (c *consumer) confirm() *consumer {
	c.s.t.Helper()
	req := c.request()
	req.Topics = c.assigned
	return c.do(req)
}

// leave takes -1, or -2 for a static member that will come back.
func (c *consumer) leave(epoch int32) {
	c.s.t.Helper()
	req := c.request()
	req.MemberEpoch = epoch
	c.do(req)
	// Millrace assigns in the background now, and Kafka within the next heartbeat.
	err := poll("Millrace to assign", func() (bool, error) {
		req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{c.group}}
		return mustCall[*kmsg.ConsumerGroupDescribeResponse](c.s, c.s.side.millrace, req).Groups[0].State != "Assigning", nil
	})
	if err != nil {
		c.s.t.Fatal(err)
	}
}

var _ = []bool{
	outcome("a member has left and no heartbeat has come since", func(r *kmsg.ConsumerGroupDescribeResponse) bool {
		return len(r.Groups) > 0 && r.Groups[0].State == "Assigning"
	}),
	condition("epoch -2 comes without an instance id", func(r *heartbeat) bool { return r.MemberEpoch == -2 && r.InstanceID == nil }),
	condition("a member epoch comes without a member id", func(r *kmsg.OffsetFetchRequest) bool {
		return len(r.Groups) == 1 && r.Groups[0].MemberID == nil && r.Groups[0].MemberEpoch >= 0
	}),
}

func (s *scene) describeConsumers(group string, labels ...string) *kmsg.ConsumerGroupDescribeResponseGroup {
	s.t.Helper()
	return &ask[*kmsg.ConsumerGroupDescribeResponse](s, latest(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}), labels...).Groups[0]
}

func TestLifeOfAConsumerGroupInAllVersions(t *testing.T) {
	s := newScene(t)
	x, y := s.createTopic("x", 3), s.createTopic("y", 2)
	for i, assignor := range []*string{nil, new("range"), new("uniform")} {
		group := s.name(fmt.Sprint("g", i))
		look := func() {
			s.do(&kmsg.ConsumerGroupDescribeRequest{Version: nth(i, kmsg.ConsumerGroupDescribe), Groups: []string{group, group}, IncludeAuthorizedOperations: i > 0})
			s.do(&kmsg.DescribeGroupsRequest{Version: int16(4 + i), Groups: []string{group}})
			s.do(&kmsg.ListGroupsRequest{Version: int16(3 + i)})
			s.do(latest(&kmsg.ListGroupsRequest{StatesFilter: []string{"reconciling", "Empty"}}))
			s.do(latest(&kmsg.ListGroupsRequest{TypesFilter: []string{[]string{"consumer", "Classic", "CONSUMER"}[i]}}))
		}
		remove := func() {
			s.do(offsetDeleteOf(group, x, 0))
			s.do(offsetDeleteOf(group, y, 0))
			s.do(latest(&kmsg.DeleteGroupsRequest{Groups: []string{group}}))
		}
		look()
		a, b := s.newConsumer(group, []string{"", "a", "a"}[i]), s.newConsumer(group, "b")
		join := at(min(int16(i), 1), a.joinRequest(x, y, s.name("absent")))
		join.ServerAssignor, join.RackID = assignor, assignor
		a.do(join)
		look()
		a.do(a.request()).confirm()
		a.subscribe(x) // it must give up y
		look()
		remove()
		b.join(y) // and waits for it
		look()
		a.do(a.request()).confirm()
		b.do(b.request()).confirm()
		look()
		b.leave(-1)
		s.describeConsumers(group)
		remove()
		a.confirm()
		look()
		a.leave(-1)
		look()
		remove()
		look()
	}
	s.do(&kmsg.ConsumerGroupDescribeRequest{})
	s.do(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{"", " ", s.name(strings.Repeat("g", 32_000))}})
}

// oddHeartbeats change a heartbeat. A name is also the label of its case.
var oddHeartbeats = map[string]func(*heartbeat){
	"nothing odd":                     func(*heartbeat) {},
	"an empty group id":               func(r *heartbeat) { r.Group = "" },
	"a blank group id":                func(r *heartbeat) { r.Group = " \t" },
	"an unknown group":                func(r *heartbeat) { r.Group += "-unknown" },
	"an empty member id":              func(r *heartbeat) { r.MemberID = "" },
	"an empty member id in version 0": func(r *heartbeat) { r.Version, r.MemberID = 0, "" },
	"a blank member id":               func(r *heartbeat) { r.MemberID = " " },
	"an unknown member":               func(r *heartbeat) { r.MemberID = "stranger" },
	"an empty instance id":            func(r *heartbeat) { r.InstanceID = new("") },
	"an instance id":                  func(r *heartbeat) { r.InstanceID = new("instance") },
	"an empty rack":                   func(r *heartbeat) { r.RackID = new("") },
	"a long rack":                     func(r *heartbeat) { r.RackID = new(strings.Repeat("r", 32_000)) },
	"epoch -3":                        func(r *heartbeat) { r.MemberEpoch = -3 },
	"epoch -2":                        func(r *heartbeat) { r.MemberEpoch = -2 },
	"a future epoch":                  func(r *heartbeat) { r.MemberEpoch = math.MaxInt32 },
	"no rebalance time-out":           func(r *heartbeat) { r.RebalanceTimeoutMillis = -1 },
	"a rebalance time-out of 0":       func(r *heartbeat) { r.RebalanceTimeoutMillis = 0 },
	"a rebalance time-out below -1":   func(r *heartbeat) { r.RebalanceTimeoutMillis = -2 },
	"no subscription":                 func(r *heartbeat) { r.SubscribedTopicNames = nil },
	"an empty subscription":           func(r *heartbeat) { r.SubscribedTopicNames = []string{} },
	"invalid topic names":             func(r *heartbeat) { r.SubscribedTopicNames = []string{"", "a/b"} },
	"a topic twice":                   func(r *heartbeat) { r.SubscribedTopicNames = []string{"absent", "absent"} },
	"an empty pattern":                func(r *heartbeat) { r.SubscribedTopicNames, r.SubscribedTopicRegex = nil, new("") },
	"an unclosed pattern":             func(r *heartbeat) { r.SubscribedTopicRegex = new("(") },
	"a pattern that looks ahead":      func(r *heartbeat) { r.SubscribedTopicRegex = new("(?=a)") },
	"an unknown assignor":             func(r *heartbeat) { r.ServerAssignor = new("sticky") },
	"an assignor in capitals":         func(r *heartbeat) { r.ServerAssignor = new("Range") },
	"an empty assignor":               func(r *heartbeat) { r.ServerAssignor = new("") },
	"another assignor":                func(r *heartbeat) { r.ServerAssignor = new("range") },
	"no owned partitions":             func(r *heartbeat) { r.Topics = nil },
	"unknown owned partitions":        func(r *heartbeat) { r.Topics = []ownedTopic{{TopicID: [16]byte{9}, Partitions: []int32{-1, 5}}} },
}

func TestOddConsumerHeartbeats(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 2)
	for _, name := range sortedKeys(oddHeartbeats) {
		for _, kind := range []string{"join", "stay", "leave"} {
			c := s.newConsumer(s.name(name+kind), "member")
			req := c.joinRequest(topic)
			if kind != "join" {
				req = c.join(topic).confirm().request()
			}
			if kind == "leave" {
				req.MemberEpoch = -1
			}
			oddHeartbeats[name](req)
			s.diverged = false
			if s.do(req, "a heartbeat has "+name, kind); !s.diverged {
				s.describeConsumers(c.group, "a heartbeat has "+name, kind)
			}
		}
	}
}

// revoking returns a member that got x at one epoch, y at the next and z at the last, and has been
// told to give up z.
func (s *scene) revoking(group, x, y, z string) *consumer {
	s.t.Helper()
	return s.newConsumer(group, "member").join(x).subscribe(x, y).subscribe(x, y, z).confirm().subscribe(x, y)
}

func TestMemberEpochs(t *testing.T) {
	s := newScene(t)
	x, y, z, other := s.createTopic("x", 1), s.createTopic("y", 1), s.createTopic("z", 1), s.createTopic("other", 1)
	for _, behind := range []int32{-1, 0, 1, 2} {
		for i, owned := range [][]string{nil, {}, {x}, {x, y, z}, {other}} {
			c := s.revoking(s.name(fmt.Sprint("g", behind, i)), x, y, z)
			req := c.request()
			if req.MemberEpoch -= behind; owned != nil {
				req.Topics = []ownedTopic{}
			}
			for _, topic := range owned {
				req.Topics = append(req.Topics, ownedTopic{TopicID: s.topicID(topic), Partitions: []int32{0}})
			}
			s.do(req)
			s.describeConsumers(c.group)
			c.join(x) // as a member does that was fenced
			s.describeConsumers(c.group)
		}
	}

	second := s.revoking(s.name("twice"), x, y, z).request()
	second.SubscribedTopicNames = []string{x}
	s.do(second, "a member drops a topic before it has confirmed a revocation")
	c := s.revoking(s.name("in a row"), x, y, z)
	second = c.request()
	second.SubscribedTopicNames, second.Topics = []string{x}, c.assigned
	s.do(second, "a member confirms a revocation and gets the next")

	c, p := s.revoking(s.name("commits"), x, y, z), s.newTransactor("p")
	try := func() {
		for _, member := range []string{c.id, "", "stranger"} {
			for epoch := int32(-2); epoch <= 6; epoch++ {
				for _, topic := range []string{x, y, z, other} {
					for _, v := range []int16{8, 9, 10} {
						commit := commitOf(s, v, c.group, topic, int64(s.requests), 0)
						commit.MemberID, commit.Generation = member, epoch
						s.do(commit)
					}
					pending := p.commitRequest(addingCommit, c.group, topic, 1, 0)
					pending.MemberID, pending.Generation = member, epoch
					s.do(pending)
				}
				for _, id := range []*string{&member, nil} {
					fetch := offsetFetchOf(s, 9, c.group, x, 0)
					fetch.Groups[0].MemberID, fetch.Groups[0].MemberEpoch = id, epoch
					s.do(fetch)
				}
			}
		}
		s.do(offsetFetchOf(s, 8, c.group, ""))
	}
	try()
	c.confirm()
	try()
	c.leave(-1)
	try()
	p.end(5, false)
}

func TestStaticConsumers(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 2)
	for _, away := range []bool{false, true} {
		for _, id := range []string{"first", "second"} {
			for _, instance := range []*string{new("instance"), new("other"), nil} {
				for _, epoch := range []int32{0, 2, -1, -2} {
					c := s.newConsumer(s.name(fmt.Sprint("g", s.requests)), "first")
					c.instance = new("instance")
					if c.join(topic).confirm(); away {
						c.leave(-2)
						s.describeConsumers(c.group)
					}
					label := "a member joins again with another instance id, or none"
					if instance != nil && *instance == "instance" {
						label = "a static member repeats its join"
					}
					if id != "first" || epoch != 0 {
						label = ""
					}
					c.id, c.instance, c.epoch = id, instance, epoch
					req := c.request()
					if epoch == 0 && id == "second" && (instance == nil || *instance == "other") {
						req = c.joinRequest()
					} else if epoch == 0 {
						req = c.joinRequest(topic)
					}
					s.diverged = false
					if s.do(req, label); !s.diverged {
						s.describeConsumers(c.group)
					}
				}
			}
		}
	}
}

func TestConsumersFollowTopics(t *testing.T) {
	s := newScene(t)
	c := s.newConsumer(s.name("g"), "member").join(s.name("later"))
	follow := func() {
		c.confirm().confirm()
		s.describeConsumers(c.group)
	}
	topic := s.createTopic("later", 1)
	follow()
	s.do(&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 3}}})
	follow()
	s.do(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000, TopicNames: []string{topic}})
	follow()
	s.createTopic("later", 2)
	follow()
}

func TestConsumerPatterns(t *testing.T) {
	s := newScene(t)
	a, named := s.createTopic("a", 1), s.createTopic("named", 1)
	s.createTopic("ab", 2)
	for pattern, topics := range map[string]int{a: 2, a + ".*": 3, a + "|" + a + "b": 3, "(?i)" + strings.ToUpper(a): 2, "__consumer.*": 2} {
		c := s.newConsumer(s.name(pattern), "member")
		join := c.joinRequest(named)
		join.SubscribedTopicRegex = &pattern
		c.do(join, "a member subscribes to a pattern")
		// Kafka matches in the background, and raises the epoch once more.
		err := poll("Kafka to match "+pattern, func() (bool, error) {
			resp := mustCall[*kmsg.ConsumerGroupHeartbeatResponse](s, s.side.kafka, c.request())
			c.epoch = resp.MemberEpoch
			return resp.Assignment != nil && len(resp.Assignment.Topics) == topics || len(c.assigned) == topics, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		s.describeConsumers(c.group, "a member subscribes to a pattern")
		s.do(offsetDeleteOf(c.group, a, 0))
	}
	c := s.newConsumer(s.name("long"), "member")
	join := c.joinRequest()
	join.SubscribedTopicRegex = new(strings.Repeat("a", 30_000))
	s.do(join, "a pattern has more than 4,096 bytes")
}

// assignmentOf is what the leader of a classic group assigns.
func assignmentOf(topic string, partitions ...int32) []byte {
	return (&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: partitions}}}).AppendTo(nil)
}

var _ = outcome("a former member finds its group classic", func(r *kmsg.ConsumerGroupHeartbeatResponse) bool {
	return r.ErrorMessage != nil && strings.HasSuffix(*r.ErrorMessage, "is not a consumer group.")
})

func TestGroupsChangeTheirProtocol(t *testing.T) {
	s := newScene(t)
	x, y := s.createTopic("x", 1), s.createTopic("y", 1)
	look := func(group string, labels ...string) {
		s.describeConsumers(group, labels...)
		s.do(describeOf(group), labels...)
		s.do(latest(&kmsg.ListGroupsRequest{}), labels...)
		s.do(offsetFetchOf(s, 9, group, ""), labels...)
	}

	// Without members a group takes either protocol, and keeps its offsets.
	c := s.newConsumer(s.name("empty"), "member")
	s.do(commitOf(s, 9, c.group, x, 5, 0))
	c.epoch = 1
	s.do(c.request())
	c.leave(-1)
	c.join(x).leave(-1)
	look(c.group)
	s.do(&kmsg.HeartbeatRequest{Group: c.group, MemberID: c.id})
	join := joinOf(9, c.group, x)
	s.do(syncOf(5, join, joinAlone(s, join), assignmentOf(x, 0)))
	look(c.group)

	join = joinOf(9, s.name("mixed"), x)
	joined := joinAlone(s, join)
	s.do(syncOf(5, join, joined, assignmentOf(x, 0)))
	classic := func(labels ...string) {
		for _, member := range []string{joined.MemberID, "member", "stranger"} {
			for _, generation := range []int32{joined.Generation, joined.Generation + 9} {
				s.do(&kmsg.HeartbeatRequest{Version: 4, Group: join.Group, MemberID: member, Generation: generation}, labels...)
				s.do(&kmsg.SyncGroupRequest{Version: 3, Group: join.Group, MemberID: member, Generation: generation}, labels...)
				commit := commitOf(s, 8, join.Group, x, 5, 0)
				commit.MemberID, commit.Generation = member, generation
				s.do(commit, labels...)
			}
		}
	}
	c = s.newConsumer(join.Group, "member").join(y)
	const stays = "a classic member keeps its partitions in a new group epoch"
	look(c.group, stays)
	classic(stays)
	joined = joinAlone(s, join)
	s.do(syncOf(5, join, joined, nil))
	look(c.group)
	classic()
	for name, change := range map[string]func(*kmsg.JoinGroupRequest){
		"another type":             func(r *kmsg.JoinGroupRequest) { r.ProtocolType = "connect" },
		"another protocol":         func(r *kmsg.JoinGroupRequest) { r.Protocols[0].Name = "other" },
		"a malformed subscription": func(r *kmsg.JoinGroupRequest) { r.Protocols[0].Metadata = []byte{1} },
		"a short session":          func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = 1 },
	} {
		odd := joinOf(3, join.Group)
		change(odd)
		s.do(odd, "a classic member joins a consumer group with "+name)
	}
	s.do(&kmsg.LeaveGroupRequest{Version: 5, Group: join.Group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: "stranger"}, {InstanceID: new("stranger")}}})
	c.leave(-1)
	look(c.group)

	// Kafka's admin client removes members of both protocols with LeaveGroup.
	c = s.newConsumer(s.name("removed"), "member")
	c.instance = new("instance")
	c.join(x)
	s.do(&kmsg.LeaveGroupRequest{Version: 5, Group: c.group, Members: []kmsg.LeaveGroupRequestMember{{InstanceID: c.instance}}})
	s.do(c.request())
	look(c.group)

	for _, protocolType := range []string{"connect", "consumer"} { // neither can be converted
		join = joinOf(9, s.name(protocolType), x)
		join.ProtocolType = protocolType
		s.do(syncOf(5, join, joinAlone(s, join), []byte{1}))
		s.newConsumer(join.Group, "member").join(y)
		look(join.Group)
	}
}

func TestGroupConfigs(t *testing.T) {
	s := newScene(t)
	group := s.name("g")
	s.do(describeConfigs(groupResource, group))
	for _, key := range s.kafkaKeys(groupResource, group) {
		for _, value := range append(oddValues(key), "4999", "5000", "15000", "15001", "44999", "45000", "600000", "600001") {
			s.validate(editConfigs(groupResource, group, key.Name+"="+value))
		}
		s.validate(editConfigs(groupResource, group, key.Name))
		s.validate(editConfigs(groupResource, group, key.Name+"+=1"))
	}
	for _, req := range []kmsg.Request{
		editConfigs(groupResource, group, "consumer.session.timeout.ms=50000"),
		editConfigs(groupResource, group, "consumer.heartbeat.interval.ms=6000", "consumer.assignment.interval.ms=5"),
		editConfigs(groupResource, group, "nope=1"),
		editConfigs(groupResource, group, "nope"),
		editConfigs(groupResource, "", "consumer.session.timeout.ms=50000"),
		replaceConfigs(groupResource, group, "consumer.session.timeout.ms=51000"),
		editConfigs(groupResource, group, "consumer.session.timeout.ms"),
		replaceConfigs(groupResource, group),
	} {
		s.do(req)
		s.do(describeConfigs(groupResource, group, "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"))
		s.do(&kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(groupResource)}})
	}
}

// Members come and go and pass topics to each other, and are slow to give them up.
func TestRandomConsumerGroups(t *testing.T) {
	sequences(t, 6, 80, func(s *scene) []func() {
		group, topics := s.name("g"), []string{s.createTopic("x", 1), s.createTopic("y", 2), s.createTopic("z", 3)}
		members := []*consumer{s.newConsumer(group, "a"), s.newConsumer(group, "b"), s.newConsumer(group, "c")}
		subscribers := map[string]*consumer{}
		// draw returns topics that no other member subscribes to.
		draw := func(c *consumer, percent int) []string {
			return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
				if subscribers[topic] == nil || subscribers[topic] == c {
					if subscribers[topic] = nil; s.chance(percent) {
						subscribers[topic] = c
					}
				}
				return subscribers[topic] != c
			})
		}
		member := func(step func(*consumer)) func() {
			return func() {
				if c := pick(s, members...); c.epoch > 0 {
					step(c)
				} else {
					c.join(draw(c, 50)...)
				}
			}
		}
		confirm := member(func(c *consumer) { c.confirm() })
		subscribe := member(func(c *consumer) {
			if c.unconfirmed { // two revocations in a row differ, as TestMemberEpochs shows
				c.confirm()
			}
			c.subscribe(draw(c, 60)...)
		})
		return []func(){
			confirm, confirm,
			member(func(c *consumer) { c.do(c.request()) }),
			subscribe, subscribe,
			member(func(c *consumer) {
				draw(c, 0)
				c.leave(-1)
			}),
			member(func(c *consumer) {
				commit := commitOf(s, 9, group, pick(s, topics...), int64(s.requests), 0)
				commit.MemberID, commit.Generation = c.id, c.epoch-s.rand.Int32N(3)
				s.do(commit)
			}),
			func() { s.describeConsumers(group) },
		}
	})
}
