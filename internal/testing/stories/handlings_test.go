package stories

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

// A shift is the seconds from one up to another in which a worker handles a record each second.
type shift struct {
	worker              string
	partition, from, to int
}

// judgeShifts reports the handlings of some shifts in the order of time, up to the first violation.
func judgeShifts(shifts []shift) []Violation {
	w := worldOf("", "", "")
	w.start("a", stage.Worker)
	w.start("b", stage.Worker)

	for second := range 100 {
		for _, s := range shifts {
			if second < s.from || second >= s.to {
				continue
			}

			began := opening.Add(time.Duration(second) * time.Second)
			found := w.noteHandling(w.named(s.worker), stage.Handling{Partition: s.partition, Began: began}, began.Add(time.Second))
			if len(found) > 0 {
				return found
			}
		}
	}
	return nil
}

func TestWorkersOverlapForAtMostASession(t *testing.T) {
	for name, c := range map[string]struct {
		shifts []shift
		want   []Rule
	}{
		"a session":      {[]shift{{"a", 0, 0, 40}, {"b", 0, 30, 90}}, nil},
		"a second more":  {[]shift{{"a", 0, 0, 41}, {"b", 0, 30, 90}}, []Rule{OneWorkerHandles}},
		"a short break":  {[]shift{{"a", 0, 0, 35}, {"a", 0, 36, 44}, {"b", 0, 30, 90}}, []Rule{OneWorkerHandles}},
		"two partitions": {[]shift{{"a", 0, 0, 90}, {"b", 1, 0, 90}}, nil},
		"there and back": {[]shift{{"a", 0, 0, 30}, {"b", 0, 30, 60}, {"a", 0, 60, 90}}, nil},
	} {
		expectRules(t, name, judgeShifts(c.shifts), c.want...)
	}
}

func TestWorkersPassOnlyTheRecordsOfOtherKeys(t *testing.T) {
	for key, want := range map[string][]Rule{"same": {NothingSkipped}, "other": nil, "": nil} {
		w := worldOf("", "", "")
		w.history(orders).acknowledged = []acknowledgement{{offset: 0, name: "shop:1", key: key}, {offset: 1, name: "shop:2", key: "same"}}

		w.start("shop", stage.Service)
		worker := w.start("a", stage.Worker)
		w.noteHandling(worker, stage.Handling{Offset: 0, Value: "shop:1", Began: opening}, opening)
		w.noteHandling(worker, stage.Handling{Offset: 1, Value: "shop:2", Began: opening, IsFinished: true}, opening)

		expectRules(t, "the key "+key, w.judgeRecords(orders, map[int64]string{0: "shop:1", 1: "shop:2"}), want...)
	}
}

func TestGroupGoesOnWithoutItsDisconnectedWorker(t *testing.T) {
	w := worldOf("", "", "")
	w.history(orders).acknowledged = []acknowledgement{{offset: 9, name: "shop:9", at: opening}}

	away := w.start("a", stage.Worker)
	away.isDisconnected = true
	present := w.start("b", stage.Worker)

	late := opening.Add(3 * testTimeout)
	handling := stage.Handling{Value: "shop:1", Began: late, IsFinished: true}

	w.noteHandling(away, handling, late)
	expectRules(t, "only the disconnected worker handles records", w.judgeProgress(late), ReaderGoesOn)

	w.noteHandling(present, handling, late)
	expectRules(t, "the other one does too", w.judgeProgress(late))
}
