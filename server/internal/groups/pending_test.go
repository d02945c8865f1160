package groups

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// logged is a record of the log with what the markers say of it.
type logged struct {
	stored segment.Record
	key    string // empty for a marker
	value  int64  // -1 for a tombstone
	marker int    // index of its transaction's marker, or -1
	open   bool
	void   bool // aborted
}

func interpret(records []segment.Record) []logged {
	all, open := make([]logged, len(records)), map[int64][]int{}
	for i, stored := range records {
		h, r := unwrap(stored)
		all[i] = logged{stored: stored, value: -1, marker: -1}
		if h.Attributes.Control() {
			m, _ := segment.MarkerOf(h, r)
			for _, k := range open[h.ProducerID] {
				all[k].open, all[k].void, all[k].marker = false, !m.Commit, i
			}
			delete(open, h.ProducerID)
			continue
		}
		all[i].key = string(r.Key)
		if p, err := decodeOffset(r); err == nil {
			all[i].value = int64(p.offset)
		}
		if h.Attributes.Transactional() {
			all[i].open, open[h.ProducerID] = true, append(open[h.ProducerID], i)
		}
	}
	return all
}

// expectedFetch is the model: the last record that is neither aborted nor open counts, and an open
// one makes the offset unstable unless a tombstone follows it.
func expectedFetch(all []logged, group string, stable bool) string {
	text := "fetch ok"
	for partition := range int32(2) {
		key, value, unstable := string(offsetKey(group, topicPartition{"t", partition})), int64(-1), false
		for _, r := range all {
			switch {
			case r.key != key || r.void:
			case r.open:
				unstable = true
			default:
				value, unstable = r.value, unstable && r.value >= 0
			}
		}
		if text += fmt.Sprintf(" t/%d=", partition); stable && unstable {
			text += "UNSTABLE_OFFSET_COMMIT"
		} else {
			text += fmt.Sprint(value)
		}
	}
	return text
}

// compacted removes some of the records that compaction may remove.
func compacted(all []logged, rng *rand.Rand) (kept []segment.Record) {
	end := slices.IndexFunc(all, func(r logged) bool { return r.open })
	if end < 0 {
		end = len(all)
	}
	needed, earlier := map[int]bool{}, map[string]bool{} // markers and keys of the records that stay
	for i, r := range all {
		removable := i < end && (r.void || r.key == "" && !needed[i] ||
			r.key != "" && (r.value < 0 && !earlier[r.key] ||
				slices.ContainsFunc(all[i+1:end], func(o logged) bool { return o.key == r.key && !o.void })))
		if !removable || rng.IntN(3) == 0 {
			kept, needed[r.marker], earlier[r.key] = append(kept, r.stored), true, true
		}
	}
	return kept
}

// TestPendingOffsetsAgainstModel mixes transactions with plain commits, deletions and failed
// writes. Memory must agree with the log, and so must a load after any compaction.
func TestPendingOffsetsAgainstModel(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			rng, d := rand.New(rand.NewPCG(seed, 0)), newDriver(t)
			defer d.close()
			var history []string
			do := func(format string, args ...any) []string {
				history = append(history, fmt.Sprintf(format, args...))
				return d.step(history[len(history)-1])
			}
			check := func(all []logged) {
				t.Helper()
				for _, group := range []string{"g", "h"} {
					for stable, flag := range map[bool]string{true: "1", false: ""} {
						got, want := d.step("fetch t/0 t/1 group=" + group + " stable=" + flag)[0], expectedFetch(all, group, stable)
						if got != want {
							t.Fatalf("seed %d, group %s: %q, want %q, after %q", seed, group, got, want, history)
						}
					}
				}
			}
			do("transactions on")
			do("config offsets=%d", []int{0, 0, 4}[seed%3])
			do("lead")
			for round := range 40 {
				do("store block")
				if rng.IntN(6) == 0 {
					do("store fail %s%s", []string{"", "ok "}[rng.IntN(2)], []string{"refused", "lost", "landed", "late"}[rng.IntN(4)])
				}
				for i := range 1 + rng.IntN(4) {
					group, producer, partition := []string{"g", "g", "g", "g", "h"}[rng.IntN(5)], rng.IntN(4), rng.IntN(2)
					switch value, n := 10*round+i, rng.IntN(20); {
					case n < 8:
						do("txn-commit - t/%d=%d t/%d=%d group=%s producer=%d", partition, value, rng.IntN(2), value+5, group, producer)
					case n < 16:
						do("marker %s producer=%d", []string{"commit", "commit", "commit", "abort"}[rng.IntN(4)], producer)
					case n < 18:
						do("commit - t/%d=%d group=%s", partition, value, group)
					case n < 19:
						do("offset-delete t/%d group=%s", partition, group)
					default:
						do("delete %s", group)
					}
				}
				do("store unblock")
				do("sleep 10s")
				all := interpret(d.store.log[0])
				check(all)
				if rng.IntN(5) == 0 {
					d.store.log[0] = compacted(all, rng)
					do("lead term=%d", round+2)
					check(all)
				}
			}
		})
	}
}

// A producer that keeps its epoch can have a delayed commit verified in a later transaction.
func TestLateCommitInATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDriver(t)
		defer d.close()
		d.cfg.NextConnection = func() uint64 { return 5 }
		d.step("transactions on")
		d.step("config")
		d.step("lead")
		commit := func(connection uint64, offset int64, want int16) {
			t.Helper()
			r := kmsg.NewPtrTxnOffsetCommitRequest()
			r.Group, r.ProducerID = "g", 1
			r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}
			renewed := false
			resp := d.c.Handle(t.Context(), r, ClientInfo{Connection: connection, Renew: func() { renewed = true }})
			if code := resp.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != want || renewed != (want != codeNone) {
				t.Errorf("%d on connection %d: %s, renewed %t; want %s", offset, connection, codeName(code), renewed, codeName(want))
			}
		}
		commit(2, 20, codeNone)
		commit(1, 10, codeNotCoordinator) // behind a pending offset
		if code := commitCode(d.c.Handle(t.Context(), commitRequest("g", 10, 0), ClientInfo{Connection: 1})); code != codeNotCoordinator {
			t.Errorf("a late plain commit: %s", codeName(code))
		}
		d.step("marker commit")
		commit(1, 10, codeNotCoordinator) // behind a committed one
		commit(2, 30, codeNone)
		d.step("marker abort")
		commit(1, 25, codeNone) // an aborted one does not count
		d.step("lead term=2")
		commit(4, 22, codeNotCoordinator) // behind a loaded one
		commit(5, 22, codeNone)
	})
}
