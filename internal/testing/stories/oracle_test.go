package stories

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

var (
	opening = time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)
	orders  = partitionID{"orders", 0}
)

// worldOf returns a world with a running broker in each rack. All vote, and the first three have orders.
func worldOf(racks ...string) *world {
	w := newWorld()
	for i, rack := range racks {
		w.machines[i+1] = &machine{id: i + 1, rack: rack, process: running}
	}

	w.see(theMetadata, sighting{w.running(), w.running(), 1}, opening)
	w.see(orders, sighting{[]int{1, 2, 3}, []int{1, 2, 3}, 1}, opening)
	w.update(opening)
	return &w
}

func (w *world) cut(a, b int, state stage.LinkState) {
	w.links[pairOf(a, b)] = stage.Link{State: state}
}

func TestMajorities(t *testing.T) {
	later := opening.Add(time.Minute)

	for name, c := range map[string]struct {
		fault              func(*world)
		available, mayLose bool
	}{
		"one link is cut": {func(w *world) { w.cut(1, 2, stage.Silent) }, true, false},
		"the two that run do not reach each other": {func(w *world) {
			w.machines[3].process = stopped
			w.cut(1, 2, stage.Silent)
		}, false, false},
		"one is stopped, and one has a new disk": {func(w *world) {
			w.machines[1].process = stopped
			w.machines[2].lostDisk = later
		}, false, false},
		"two have new disks": {func(w *world) {
			w.machines[1].lostDisk = later
			w.machines[2].lostDisk = later
		}, false, true},
	} {
		w := worldOf("", "", "")
		c.fault(w)
		w.update(later)

		_, available := w.calmSince(w.group(orders))
		if available != c.available || w.mayHaveLost() != c.mayLose {
			t.Errorf("%s: available is %v, and a loss is allowed: %v", name, available, w.mayHaveLost())
		}
	}
}

func TestWriterIsOverdueOnlyAfterItsTimeout(t *testing.T) {
	const timeout = time.Minute
	w := worldOf("", "", "")

	c := w.newClient(stage.Client{Library: story.Librdkafka, Role: stage.Producer, Topic: orders.topic}, moment{at: opening})
	c.Timeout = timeout
	c.given = w.serving()
	w.clients = append(w.clients, c)

	if found := w.judgeProgress(opening.Add(timeout + goOnWithin)); len(found) > 0 {
		t.Errorf("too early: %v", found)
	}

	late := opening.Add(2 * timeout)
	if found := w.judgeProgress(late); len(found) != 1 {
		t.Errorf("a writer that is overdue gives %v", found)
	}

	w.machines[1].process = stopped
	w.machines[2].process = stopped
	w.update(late)
	if found := w.judgeProgress(late); len(found) > 0 {
		t.Errorf("without a majority: %v", found)
	}
}

func TestTransactionNeedsALinkBetweenItsMajorities(t *testing.T) {
	w := worldOf("", "", "", "", "")
	transactions := partitionID{protocol.TransactionsTopic, 0}
	w.see(transactions, sighting{[]int{2, 4, 5}, []int{2, 4, 5}, 5}, opening)
	needed := []*group{w.group(orders), w.group(transactions)}

	w.cut(1, 4, stage.Silent)
	w.cut(1, 5, stage.Silent)
	if w.partsTransaction(orders, needed) {
		t.Error("brokers 2 to 5 have both majorities, but the transaction is excused")
	}

	w.cut(2, 4, stage.Silent)
	w.cut(2, 5, stage.Silent)
	if !w.partsTransaction(orders, needed) {
		t.Error("no connected brokers have both majorities, but the transaction is not excused")
	}
}

func TestTwoReplicasInARackFallShortUnlessPinned(t *testing.T) {
	w := worldOf("a", "a", "b", "b", "c")
	if w.bestMargin() != anyRack || w.shortfall() == "" {
		t.Errorf("the best margin is %s, and the shortfall %q", w.bestMargin(), w.shortfall())
	}
	if victims := w.worstFailure(anyRack); !slices.Equal(victims, []int{1, 2}) {
		t.Errorf("the worst failure is that of %v, want rack a", victims)
	}

	w.group(orders).pinned = true
	if w.bestMargin() != anyBroker || w.shortfall() != "" {
		t.Errorf("pinned, the best margin is %s, and the shortfall %q", w.bestMargin(), w.shortfall())
	}
}

func TestOperatorTakesTheRemedyThatApplies(t *testing.T) {
	remedy := tags.StartBrokers(2).
		Or(tags.IfRunning, tags.Fix(tags.CauseLink, "check the network")).
		Or(tags.IfGoneForGood, tags.Decommission(2))
	down := problem{Broker: new(2), Remedy: &remedy}

	for want, fault := range map[tags.Action]func(*world){
		tags.ActionStartBroker: func(w *world) { w.machines[2].process = stopped },
		tags.ActionFix:         func(w *world) { w.cut(1, 2, stage.Silent) },
		tags.ActionRun:         func(w *world) { *w.machines[2] = machine{id: 2, fate: destroyed} },
		"":                     func(*world) {},
	} {
		w := worldOf("", "", "")
		fault(w)

		got, _ := w.taskOf(down)
		if got.Action != want {
			t.Errorf("the operator does %q, want %q", got.Action, want)
		}
	}
}

func TestRecordsAreComparedWithTheLedger(t *testing.T) {
	w := worldOf("", "", "")
	writer := w.newClient(stage.Client{Name: "writer", Role: stage.Producer, Topic: orders.topic}, moment{})
	writer.Idempotent = true
	reader := w.newClient(stage.Client{Name: "reader", Role: stage.Reader, Topic: orders.topic}, moment{})
	w.clients = []*client{writer, reader}

	w.history(orders).acknowledge(acknowledgement{offset: 0, name: "writer:1"})
	w.history(orders).acknowledge(acknowledgement{offset: 1, name: "writer:2"})
	w.consume(reader, 0, 1, "writer:2", opening)

	var got []Rule
	for _, v := range w.judgeRecords(orders, map[int64]string{1: "writer:2", 2: "writer:2"}) {
		got = append(got, v.Rule)
	}
	if want := []Rule{NothingDoubled, NothingLost, NothingSkipped}; !slices.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}
}
