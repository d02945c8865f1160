package metadata

import (
	"fmt"
	"strings"
	"testing"
)

// recoverIt is the operator's word on the partition as it is now, with successors 0xc001
// and so on.
func recoverIt(m *machine, from NodeID, gone ...uint64) *RecoverPartition {
	topic, _ := m.View().TopicNamed("orders")
	p := topic.Partitions[0]
	r := &RecoverPartition{Topic: topic.ID, Seen: p.Changed, View: m.index, From: from, Term: 7, Gone: gone}
	for _, old := range p.Members() {
		r.Successors = append(r.Successors, Successor{Node: old.Node, Incarnation: 0xc000 + uint64(old.Node)})
	}
	return r
}

// stopped is what a broker says of the replica that it has stopped.
func stopped(m *machine, node NodeID, lastTerm, lastIndex uint64) *ReplicaStopped {
	topic, _ := m.View().TopicNamed("orders")
	broker, _ := m.View().Broker(node)
	s := &ReplicaStopped{Topic: topic.ID, NodeIncarnation: broker.Incarnation, Term: lastTerm, End: ReplicaEnd{Node: node, LastTerm: lastTerm, LastIndex: lastIndex}}
	if r := topic.Partitions[0].Recovery; r != nil {
		s.Begun = r.Begun
	}
	if lastIndex > 0 {
		s.End.Incarnation = 0x9000 + uint64(node)
	}
	return s
}

// outcomeOf is a partition in short: who is waited for, or the replicas and whose log goes on.
func outcomeOf(m *machine) string {
	topic, _ := m.View().TopicNamed("orders")
	p := topic.Partitions[0]
	var text []string
	if p.IsRecovering() {
		for _, r := range p.Recovery.Waiting {
			text = append(text, fmt.Sprintf("%d", r.Node))
		}
		return "waits for " + strings.Join(text, " ")
	}
	for _, r := range p.Members() {
		if heir := r.Incarnation == p.Recovery.Heir; heir {
			text = append(text, fmt.Sprintf("%d from %x", r.Node, p.Recovery.Survivor))
		} else {
			text = append(text, fmt.Sprintf("%d", r.Node))
		}
	}
	return strings.Join(text, ", ")
}

// TestRecovery holds whose log goes on, and that no new replica starts before every replica that
// may run has stopped.
func TestRecovery(t *testing.T) {
	type said struct {
		node           NodeID
		term, lastItem uint64
	}
	for name, row := range map[string]struct {
		from NodeID
		gone []uint64
		said []said
		want string
	}{
		"nobody has spoken":                      {-1, nil, nil, "waits for 1 2 3"},
		"one may still run":                      {-1, []uint64{0x9002}, []said{{1, 3, 9}}, "waits for 3"},
		"the only one left":                      {-1, []uint64{0x9002, 0x9003}, []said{{1, 3, 9}}, "1 from 9001, 2, 3"},
		"the only one left is not the preferred": {-1, []uint64{0x9001, 0x9002}, []said{{3, 3, 9}}, "1, 2, 3 from 9003"},
		"the longest of all":                     {-1, nil, []said{{1, 3, 9}, {2, 3, 10}, {3, 3, 9}}, "1, 2 from 9002, 3"},
		"a later term is longer":                 {-1, nil, []said{{1, 3, 90}, {2, 3, 100}, {3, 4, 9}}, "1, 2, 3 from 9003"},
		"the first of equals":                    {-1, nil, []said{{3, 3, 9}, {2, 3, 9}, {1, 3, 9}}, "1 from 9001, 2, 3"},
		"the wanted one":                         {3, nil, []said{{1, 3, 9}, {2, 3, 10}, {3, 2, 4}}, "1, 2, 3 from 9003"},
		"the wanted one has nothing":             {3, nil, []said{{1, 3, 9}, {2, 3, 10}, {3, 0, 0}}, "waits for "},
		"nobody has anything":                    {-1, nil, []said{{1, 0, 0}, {2, 0, 0}, {3, 0, 0}}, "waits for "},
		"one that was taken for gone is back":    {-1, []uint64{0x9002, 0x9003}, []said{{2, 3, 10}, {1, 3, 9}}, "1, 2 from 9002, 3"},
	} {
		m := trio(t)
		m.want(OK, create("orders", 1, 1, 2, 3))
		m.want(OK, recoverIt(m, row.from, row.gone...))
		for _, s := range row.said {
			m.want(OK, stopped(m, s.node, s.term, s.lastItem))
		}
		if got := outcomeOf(m); got != row.want {
			t.Errorf("%s: %q, want %q", name, got, row.want)
		}
	}
}

// TestRecoveryAgain: more brokers are vouched for, or another log is wanted, while the
// first attempt waits; what was said to it counts.
func TestRecoveryAgain(t *testing.T) {
	m := trio(t)
	m.want(OK, create("orders", 1, 1, 2, 3))
	first := recoverIt(m, 3, 0x9003)
	m.want(OK, first)
	m.want(AssignmentChanged, first)
	m.want(OK, m.lose(1, 0x9001, 0x77)) // said before its broker heard of the recovery
	if r := mustTopic(m).Partitions[0].Replicas[0]; r.Incarnation != 0x9001 {
		t.Errorf("%+v takes the place of a replica that may be the survivor", r)
	}
	m.want(OK, stopped(m, 1, 3, 9))
	m.want(BeingRecovered, m.View().Reassign(mustTopic(m), 0, []NodeID{1}, nil))
	m.want(OK, &ReplicasLeft{Topic: topicID(1), Changed: mustTopic(m).Partitions[0].Changed})
	if mustTopic(m).Partitions[0].IsSettled() {
		t.Error("a partition that is being recovered counts as done")
	}
	m.want(OK, recoverIt(m, 3, 0x9002))
	if got := outcomeOf(m); got != "waits for " {
		t.Errorf("%q while the wanted log is missing", got)
	}
	m.want(OK, recoverIt(m, -1))
	if got := outcomeOf(m); got != "1 from 9001, 2, 3" {
		t.Errorf("%q", got)
	}
	p := mustTopic(m).Partitions[0]
	if p.IsSettled() || p.Recovery.Term != 7+recoveryTerms || len(p.Recovery.Ends)+len(p.Recovery.Waiting)+len(p.Recovery.Successors) > 0 {
		t.Errorf("after the recovery: %+v %+v", p, p.Recovery)
	}
	if adding, removing := p.Moves(); len(adding)+len(removing) > 0 {
		t.Errorf("a recovery is taken for a move: to %v, from %v", adding, removing)
	}
	// A late word changes nothing, and the next recovery is another one.
	late := stopped(m, 2, 9, 99)
	m.want(OK, late)
	m.want(OK, &ReplicasLeft{Topic: topicID(1), Changed: p.Changed})
	next := recoverIt(m, -1)
	m.want(Malformed, next) // the same incarnations once more
	for i := range next.Successors {
		next.Successors[i].Incarnation += 0x1000
	}
	m.want(OK, next)
	m.want(OK, late)
	if got := outcomeOf(m); got != "waits for 1 2 3" {
		t.Errorf("%q", got)
	}
}

// TestRecoveryBeginsAboveTheLog: a replica that lost its votes remembers no term but that of its
// last entry, and the group that goes on with its log begins above that.
func TestRecoveryBeginsAboveTheLog(t *testing.T) {
	m := trio(t)
	m.want(OK, create("orders", 1, 1, 2, 3))
	m.want(OK, recoverIt(m, -1, 0x9002, 0x9003))
	voteless := stopped(m, 1, 50, 9)
	voteless.Term = 0
	m.want(OK, voteless)
	if r := mustTopic(m).Partitions[0].Recovery; r.Term != 50+recoveryTerms {
		t.Errorf("the group begins in term %d", r.Term)
	}
}

// TestRecoveryOfAStartedBroker: a broker that has registered since it was found silent may
// run its replica, and one that stopped it and is gone now cannot be the survivor.
func TestRecoveryOfAStartedBroker(t *testing.T) {
	m := trio(t)
	m.want(OK, create("orders", 1, 1, 2, 3))
	early := recoverIt(m, -1, 0x9002, 0x9003)
	again := register(2)
	again.Start, again.Session = 2, 0x7002
	m.want(OK, again)
	m.want(StaleBroker, early)
	m.want(OK, recoverIt(m, -1))
	m.want(OK, stopped(m, 2, 3, 10))
	m.want(OK, stopped(m, 1, 3, 9))
	m.want(OK, recoverIt(m, -1, 0x9002, 0x9003))
	if got := outcomeOf(m); got != "1 from 9001, 2, 3" {
		t.Errorf("%q", got)
	}
}

func mustTopic(m *machine) *Topic {
	m.Helper()
	topic, ok := m.View().TopicNamed("orders")
	if !ok {
		m.Fatal("no topic orders")
	}
	return topic
}

// TestRecoveryOfAnotherDisk: a broker speaks for the disk that it has. Of the one that held
// the replica only the operator can say that no process runs it.
func TestRecoveryOfAnotherDisk(t *testing.T) {
	m := trio(t)
	m.want(OK, create("orders", 1, 1, 2, 3))
	again := register(2)
	again.Incarnation, again.Replaces = 0xf2, 0x1002
	m.want(OK, again)
	old := stopped(m, 2, 0, 0)
	m.want(OK, recoverIt(m, -1, 0x9003))
	old.Begun, old.NodeIncarnation = mustTopic(m).Partitions[0].Recovery.Begun, 0x1002
	m.want(StaleBroker, old)
	m.want(OK, stopped(m, 2, 0, 0))
	m.want(OK, stopped(m, 1, 3, 9))
	if got := outcomeOf(m); got != "waits for 2" {
		t.Errorf("%q", got)
	}
	m.want(OK, recoverIt(m, -1, 0x9002))
	if got := outcomeOf(m); got != "1 from 9001, 2, 3" {
		t.Errorf("%q", got)
	}
	if r, _ := mustTopic(m).Partitions[0].On(2); r.NodeIncarnation != 0xf2 {
		t.Errorf("the new replica is meant for disk %s", r.NodeIncarnation)
	}
}

// draw gives new incarnations.
func draw() func() uint64 {
	n := uint64(0xb000)
	return func() uint64 { n++; return n }
}

// TestRecoveryOfAMove: the only replica left was on its way out. It goes on, and leaves
// when the others are there.
func TestRecoveryOfAMove(t *testing.T) {
	m := trio(t)
	m.want(OK, create("orders", 1, 1))
	m.want(OK, m.View().Reassign(mustTopic(m), 0, []NodeID{2, 3}, draw()))
	m.want(OK, recoverIt(m, -1))
	m.want(OK, stopped(m, 2, 0, 0))
	m.want(OK, stopped(m, 3, 0, 0))
	m.want(OK, stopped(m, 1, 3, 9))
	p := mustTopic(m).Partitions[0]
	if got := outcomeOf(m); got != "2, 3, 1 from 9001" || len(p.Replicas) != 2 {
		t.Errorf("%q", got)
	}
}

func TestRecoveryRefuses(t *testing.T) {
	for name, row := range map[string]struct {
		change func(*RecoverPartition)
		want   Code
	}{
		"another topic":       {func(r *RecoverPartition) { r.Topic = topicID(9) }, UnknownTopic},
		"another partition":   {func(r *RecoverPartition) { r.Partition = 1 }, InvalidPartitions},
		"an older picture":    {func(r *RecoverPartition) { r.Seen = 1 }, AssignmentChanged},
		"from nobody":         {func(r *RecoverPartition) { r.From = 4 }, InvalidReplicas},
		"a broker is missing": {func(r *RecoverPartition) { r.Successors = r.Successors[:2] }, Malformed},
		"one twice":           {func(r *RecoverPartition) { r.Successors[1].Incarnation = r.Successors[0].Incarnation }, Malformed},
		"a broker twice":      {func(r *RecoverPartition) { r.Successors[1].Node = 1 }, Malformed},
		"an old incarnation":  {func(r *RecoverPartition) { r.Successors[1].Incarnation = 0x9002 }, Malformed},
		"no incarnation":      {func(r *RecoverPartition) { r.Successors[1].Incarnation = 0 }, Malformed},
	} {
		m := trio(t)
		m.want(OK, create("orders", 1, 1, 2, 3))
		r := recoverIt(m, -1)
		row.change(r)
		if got := m.do(r); got.Code != row.want {
			t.Errorf("%s: %v (%s), want %v", name, got.Code, got.Detail, row.want)
		}
	}
}
