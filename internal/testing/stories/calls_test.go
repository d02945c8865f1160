package stories

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

const (
	testTimeout = 30 * time.Second
	testGrace   = 250 * time.Millisecond
)

// start adds a client of orders.
func (w *world) start(name string, role stage.Role) *client {
	c := w.newClient(stage.Client{Name: name, Role: role, Topic: orders.topic}, moment{at: opening})
	c.Running = stage.Running{Timeout: testTimeout, Grace: testGrace, Idempotent: true}
	c.given = w.serving()
	w.clients = append(w.clients, c)
	return c
}

// call makes a call at the opening, which has its outcome after some time.
func (w *world) call(c *client, made stage.Call, outcome stage.Outcome, took time.Duration) []Violation {
	c.calls.begin(made, moment{at: opening})
	return w.endCall(c, made, outcome, opening.Add(took))
}

func expectRules(t *testing.T, situation string, found []Violation, want ...Rule) {
	t.Helper()

	var got []Rule
	for _, v := range found {
		got = append(got, v.Rule)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: found %v, want %v", situation, found, want)
	}
}

func TestCallDependsOnlyOnItsOwnContext(t *testing.T) {
	own := stage.Outcome{Err: context.DeadlineExceeded, BlamesContext: true, ContextEnded: true}
	foreign := stage.Outcome{Err: context.DeadlineExceeded, BlamesContext: true}
	hasty := stage.Call{Timeout: time.Second}

	for name, c := range map[string]struct {
		call    stage.Call
		outcome stage.Outcome
		took    time.Duration
		want    []Rule
	}{
		"its own deadline":     {hasty, own, time.Second + testGrace, nil},
		"another's deadline":   {hasty, foreign, time.Millisecond, []Rule{ReasonIsOwn}},
		"a late error":         {hasty, own, 2 * time.Second, []Rule{DeadlineIsKept}},
		"a late success":       {hasty, stage.Outcome{}, 2 * time.Second, []Rule{DeadlineIsKept}},
		"a late callback":      {stage.Call{Timeout: time.Second, IsAsync: true}, own, time.Hour, nil},
		"a long, patient wait": {stage.Call{}, stage.Outcome{}, time.Hour, nil},
	} {
		w := worldOf("", "", "")
		c.call.Value = "shop:1"
		expectRules(t, name, w.call(w.start("shop", stage.Service), c.call, c.outcome, c.took), c.want...)
	}
}

func TestOutcomesAreComparedWithTheRecords(t *testing.T) {
	notSent := stage.Outcome{Err: errors.New("not sent")}
	unknown := stage.Outcome{Err: errors.New("outcome unknown"), MayBeStored: true}
	never := map[int64]string{}
	once := map[int64]string{0: "shop:1"}
	twice := map[int64]string{0: "shop:1", 1: "shop:1"}

	for name, c := range map[string]struct {
		outcome stage.Outcome
		stored  map[int64]string
		want    []Rule
	}{
		"acknowledged and stored":  {stage.Outcome{}, once, nil},
		"acknowledged and missing": {stage.Outcome{}, never, []Rule{NothingLost}},
		"not sent and missing":     {notSent, never, nil},
		"not sent and stored":      {notSent, once, []Rule{FailureIsTrue}},
		"unknown and missing":      {unknown, never, nil},
		"unknown and stored":       {unknown, once, nil},
		"unknown and stored twice": {unknown, twice, []Rule{NothingDoubled}},
	} {
		w := worldOf("", "", "")
		w.call(w.start("shop", stage.Service), stage.Call{Value: "shop:1"}, c.outcome, 0)
		expectRules(t, name, w.judgeRecords(orders, c.stored), c.want...)
	}

	w := worldOf("", "", "")
	w.call(w.start("shop", stage.Service), stage.Call{Value: "shop:1"}, notSent, 0)
	w.consume(w.start("reader", stage.Reader), 0, 0, "shop:1", opening)
	expectRules(t, "not sent, read and expired", w.judgeRecords(orders, never), FailureIsTrue)
}

func TestOnlyOneCallersRecordsHaveAnOrder(t *testing.T) {
	for secondCaller, want := range map[string][]Rule{"first": {OrderIsKept}, "other": nil} {
		w := worldOf("", "", "")
		shop := w.start("shop", stage.Service)
		w.call(shop, stage.Call{Caller: "first", Value: "shop:1"}, stage.Outcome{Offset: 1}, 0)
		w.call(shop, stage.Call{Caller: secondCaller, Value: "shop:2"}, stage.Outcome{Offset: 0}, 0)

		expectRules(t, secondCaller, w.judgeRecords(orders, map[int64]string{0: "shop:2", 1: "shop:1"}), want...)
	}
}

func TestCallWithoutDeadlineWaitsOnlyForItsPartition(t *testing.T) {
	w := worldOf("", "", "", "", "")
	w.see(partitionID{orders.topic, 1}, sighting{[]int{5}, []int{5}, 5}, opening)
	w.machines[5].process = stopped
	w.update(opening)

	shop := w.start("shop", stage.Service)
	late := opening.Add(3 * testTimeout)

	shop.calls.begin(stage.Call{Value: "shop:1", Partition: 1}, moment{at: opening})
	expectRules(t, "a call to the dead partition", w.judgeProgress(late))

	earlier := stage.Call{Value: "shop:2"}
	shop.calls.begin(earlier, moment{at: opening})
	shop.calls.begin(stage.Call{Value: "shop:3"}, moment{at: opening})
	w.call(shop, stage.Call{Value: "shop:4"}, stage.Outcome{}, late.Sub(opening))
	expectRules(t, "two calls that a later one has passed", w.judgeProgress(late), WriterGoesOn, WriterGoesOn)

	shop.isDisconnected = true
	expectRules(t, "a disconnected service", w.judgeProgress(late))

	shop.isDisconnected = false
	w.endCall(shop, earlier, stage.Outcome{Offset: 1}, late)
	expectRules(t, "a call that has just moved up", w.judgeProgress(late))
}
