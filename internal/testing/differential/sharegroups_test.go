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

func TestLifeOfAShareGroup(t *testing.T) {
	s := newScene(t)
	x, y, group := s.createTopic("x", 1), s.createTopic("y", 2), s.name("g")
	look := func() {
		s.do(describeWorkersOf(group))
		s.do(&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{group}})
		for _, v := range versions(kmsg.ListGroups) {
			s.do(&kmsg.ListGroupsRequest{Version: v})
		}
		s.do(latest(&kmsg.ListGroupsRequest{TypesFilter: []string{"Share"}, StatesFilter: []string{"stable"}}))
		s.do(latest(&kmsg.ListGroupsRequest{TypesFilter: []string{"consumer", "classic"}}))
	}
	change := func() {
		s.do(alterStartsOf(group, x, 0, 0))
		s.do(deleteStartsOf(group, x))
		s.do(latest(&kmsg.DeleteGroupsRequest{Groups: []string{group}}))
	}
	look()
	a := s.newWorker(group, "a", x).subscribe(x)
	a.beat(a.heartbeatRequest())
	s.do(startsOf(group, ""), "no worker has fetched")
	look()
	change()
	b := s.newWorker(group, "b", x).subscribe(x)
	look()
	b.subscribe(y)
	look()
	b.leave()
	b.leave()
	a.subscribe(x, y)
	look()
	a.leave()
	look()
	change()
	look()
	s.do(describeWorkersOf())
	s.do(describeWorkersOf("", " ", s.name(strings.Repeat("g", 32_000))))
	s.do(describeWorkersOf(group, group), namedTwice)

	s.newWorker(s.name("two"), "a", y).subscribe(y)
	b = s.newWorker(s.name("two"), "b", y)
	b.beat(b.heartbeatRequest(y), "a topic has several workers and partitions")
}

const namedTwice = "a group is named twice"

// oddShareHeartbeats change a heartbeat. A name is also the label of its case.
var oddShareHeartbeats = map[string]func(*shareHeartbeat){
	"nothing odd":           func(*shareHeartbeat) {},
	"an empty group id":     func(r *shareHeartbeat) { r.GroupID = "" },
	"a blank group id":      func(r *shareHeartbeat) { r.GroupID = " \t" },
	"an unknown group":      func(r *shareHeartbeat) { r.GroupID += "-unknown" },
	"a very long group id":  func(r *shareHeartbeat) { r.GroupID += strings.Repeat("g", 2000) },
	"an empty member id":    func(r *shareHeartbeat) { r.MemberID = "" },
	"a blank member id":     func(r *shareHeartbeat) { r.MemberID = " " },
	"a long member id":      func(r *shareHeartbeat) { r.MemberID = strings.Repeat("m", 100) },
	"an unknown member":     func(r *shareHeartbeat) { r.MemberID = "stranger" },
	"a rack":                func(r *shareHeartbeat) { r.RackID = new("rack") },
	"an empty rack":         func(r *shareHeartbeat) { r.RackID = new("") },
	"epoch 0":               func(r *shareHeartbeat) { r.MemberEpoch = 0 },
	"epoch -2":              func(r *shareHeartbeat) { r.MemberEpoch = -2 },
	"a future epoch":        func(r *shareHeartbeat) { r.MemberEpoch = math.MaxInt32 },
	"no subscription":       func(r *shareHeartbeat) { r.SubscribedTopicNames = nil },
	"an empty subscription": func(r *shareHeartbeat) { r.SubscribedTopicNames = []string{} },
	"missing topics":        func(r *shareHeartbeat) { r.SubscribedTopicNames = []string{"", "a/b", "absent", "absent"} },
}

func TestOddShareHeartbeats(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 2)
	for _, name := range sortedKeys(oddShareHeartbeats) {
		for _, kind := range []string{"join", "stay", "leave"} {
			w := s.newWorker(s.name(name+kind), "member", topic)
			req := w.heartbeatRequest(topic)
			if kind != "join" {
				req = w.subscribe(topic).heartbeatRequest()
			}
			if kind == "leave" {
				req.MemberEpoch = -1
			}
			oddShareHeartbeats[name](req)
			s.diverged = false
			if w.beat(req, "a request has "+name, kind); !s.diverged && kind != "join" {
				s.do(describeWorkersOf(w.group), "a request has "+name, kind)
			}
			w.close()
		}
	}
}

func TestShareGroupOffsets(t *testing.T) {
	s := newScene(t)
	x, y, absent, group := s.queueTopic("x", 3, 3), s.createTopic("y", 2), s.name("absent"), s.name("g")
	look := func(labels ...string) {
		for _, v := range versions(kmsg.DescribeShareGroupOffsets) {
			s.do(at(v, startsOf(group, "")), labels...)
			s.do(at(v, startsOf(group, x, 0)), labels...)
			s.do(at(v, startsOf(group, y, 0, 1)), labels...)
		}
	}
	look()
	for _, req := range []kmsg.Request{
		deleteStartsOf(group, x),
		deleteStartsOf(group),
		alterStartsOf(group, x, 3, 0),
		describeWorkersOf(group),
		deleteStartsOf(group, y, absent),
		alterStartsOf(group, y, 0, 1, 9),
		alterStartsOf(group, absent, 0, 0),
		alterStartsOf(group, x, 0),
		&kmsg.AlterShareGroupOffsetsRequest{GroupID: group},
		deleteStartsOf(group),
		deleteStartsOf(group, y),
		startsOf(group, absent, 0),
		&kmsg.DescribeShareGroupOffsetsRequest{},
		alterStartsOf("", x, 0, 0), deleteStartsOf("", x),
	} {
		s.do(req)
		look()
	}
	s.do(startsOf("", ""), "a request has an empty group id")
	s.do(startsOf("", x, 0), "a request has an empty group id")
	s.do(startsOf(group, x), "a topic has no partition or a negative one")
	s.do(startsOf(group, x, -1), "a topic has no partition or a negative one")
	s.do(alterStartsOf(s.name("negative"), x, 0, -1), "a topic has no partition or a negative one")
	s.do(mixed(startsOf(group, x, 0), startsOf(group, y, 0)), namedTwice)
	s.do(alterStartsOf(s.name("twice"), x, 0, 0, 0), "a partition gets two offsets, or a negative one")
	s.do(alterStartsOf(s.name("below"), x, -1, 0), "a partition gets two offsets, or a negative one")
	s.do(alterStartsOf(s.name("beyond"), x, 100, 0))
	s.do(startsOf(s.name("beyond"), ""), "the start offset is beyond the log's end")

	s.do(alterStartsOf(s.name("unused"), absent, 0, 0))
	s.do(latest(&kmsg.ListGroupsRequest{}), "a new group was given offsets only for unknown topics")

	// A reset brings back what was accepted.
	group = s.name("reset")
	s.must(alterStartsOf(group, x, 3, 0))
	for range 2 {
		w := s.newWorker(group, "member", x).subscribe(x).take()
		w.session = -1
		w.must(w.ackRequest(ack(3, 5, accept)))
		w.leave()
		w.close()
		s.must(alterStartsOf(group, x, 3, 0))
		look()
	}
	s.must(latest(&kmsg.DeleteGroupsRequest{Groups: []string{group}}))
	look()
}

func TestShareGroupsAndOtherKinds(t *testing.T) {
	s := newScene(t)
	topic, p := s.queueTopic("t", 3), s.newTransactor("p")
	w := s.newQueue(topic)
	for range 2 { // with a member, and without
		c := s.newConsumer(w.group, w.id)
		c.epoch = 1
		for _, req := range []kmsg.Request{
			joinOf(0, w.group, topic),
			&kmsg.HeartbeatRequest{Group: w.group, MemberID: w.id},
			&kmsg.SyncGroupRequest{Group: w.group, MemberID: w.id, ProtocolType: new("consumer"), Protocol: new("range")},
			&kmsg.LeaveGroupRequest{Group: w.group, MemberID: w.id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: w.id}}},
			describeOf(w.group),
			c.joinRequest(topic),
			c.request(),
			&kmsg.ConsumerGroupDescribeRequest{Groups: []string{w.group}},
			commitOf(s, 0, w.group, topic, 1, 0),
			offsetFetchOf(s, 0, w.group, topic, 0),
			offsetDeleteOf(w.group, topic, 0),
		} {
			for _, v := range versions(kmsg.Key(req.Key())) {
				s.do(at(v, req))
			}
		}
		s.do(p.commitRequest(addingCommit, w.group, topic, 1, 0))
		s.do(describeWorkersOf(w.group))
		w.leave()
	}
	p.end(5, false)

	s.must(commitOf(s, 9, s.name("offsets"), topic, 1, 0))
	joinAlone(s, joinOf(9, s.name("classic"), topic))
	s.newConsumer(s.name("consumer"), "member").join(topic)
	s.newConsumer(s.name("left"), "member").join(topic).leave(-1)
	for _, suffix := range []string{"offsets", "classic", "consumer", "left"} {
		w := s.newWorker(s.name(suffix), "member", topic)
		w.beat(w.heartbeatRequest(topic))
		w.leave()
		for _, req := range []kmsg.Request{
			describeWorkersOf(w.group), startsOf(w.group, ""), startsOf(w.group, topic, 0),
			alterStartsOf(w.group, topic, 0, 0), deleteStartsOf(w.group, topic),
		} {
			s.do(req)
		}
		w.until(w.fetchRequest(), "there is no such share group")
	}
	w = s.newWorker(s.name("unknown"), "member", topic)
	w.until(w.fetchRequest(), "there is no such share group")
	s.do(latest(&kmsg.ListGroupsRequest{}))
}

// TestGroupConfigs tries every key with the values that suit its type.
func TestShareGroupConfigs(t *testing.T) {
	s := newScene(t)
	group := s.name("g")
	for key, values := range map[string]string{
		"share.auto.offset.reset": "earliest latest Earliest none by_duration by_duration: by_duration:PT1H by_duration:p1dt2m " +
			"by_duration:PT0S by_duration:PT0.5S by_duration:-PT1H by_duration:P1M by_duration:PT by_duration:1h",
		"share.isolation.level":            "read_committed READ_COMMITTED",
		"share.delivery.count.limit":       "2 10 11",
		"share.partition.max.record.locks": "99 100 4000 4001",
		"share.record.lock.duration.ms":    "999 1000 60000 60001",
	} {
		for value := range strings.FieldsSeq(values) {
			if req := editConfigs(groupResource, group, key+"="+value); s.validate(req) {
				s.do(req)
				s.do(describeConfigs(groupResource, group, key))
			}
		}
	}
}

// A queue is used and managed with all rights that it takes, and without each of them.
func TestShareGroupRights(t *testing.T) {
	s := newSecureScene(t)
	topic := s.queueTopic("t", 3)
	all := []string{"Read Group q*", "Delete Group q*", "Read Topic t"}
	acls := [][]string{all, {"Describe Group q*", "Describe Topic t"}, {"All Group q*", "Describe Topic t"}}
	for i := range all {
		acls = append(acls, slices.Delete(slices.Clone(all), i, i+1))
	}
	for i, user := range s.usersWith("u", acls...) {
		rights := fmt.Sprint(acls[i])
		w := s.newQueue(topic).take()
		for _, w.version = range versions(kmsg.ShareFetch) {
			offset := int64(w.version)
			user.do(w.ackRequest(ack(offset, offset, accept)), rights)
			user.do(w.fetchRequest(), rights)
		}
		user.do(w.fetchRequest(ack(0, 0, accept)), rights)
		other := s.newWorker(w.group, "other", topic)
		other.client = user
		other.beat(other.heartbeatRequest(topic), rights)
		other.do(other.fetchRequest(), rights)
		other.leave()
		user.do(describeWorkersOf(w.group), rights)
		w.leave()
		for _, req := range []kmsg.Request{
			latest(&kmsg.ListGroupsRequest{}), alterStartsOf(w.group, topic, 1, 0), startsOf(w.group, ""), startsOf(w.group, topic, 0),
			deleteStartsOf(w.group, topic), latest(&kmsg.DeleteGroupsRequest{Groups: []string{w.group}}),
		} {
			user.do(req, rights)
		}
		s.do(startsOf(w.group, ""), rights)
	}
}
