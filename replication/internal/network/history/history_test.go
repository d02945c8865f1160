package history

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/millrace/millrace/replication/metadata"
)

var (
	first  = Disk{Node: 1, Incarnation: 11}
	second = Disk{Node: 2, Incarnation: 22}
	third  = Disk{Node: 3, Incarnation: 33}
)

func seen(runs ...Run) History {
	var h History
	for _, run := range runs {
		h = h.With(run)
	}
	return h
}

func TestCompare(t *testing.T) {
	const original, restored = 100, 200

	// The second disk was copied at 5. Its original went on to 8, and its copy from 6 to 20.
	sawOriginal := Run{second, original, 1, 8}
	atTheCopy := Run{second, original, 1, 5}
	sawRestored := Run{second, restored, 6, 20}

	for name, c := range map[string]struct {
		own, theirs Report
		want        Finding
	}{
		"an ordinary restart": {
			own:    Report{second, 300, 9, seen(sawOriginal), nil},
			theirs: Report{first, 1, 1, seen(sawOriginal), nil},
		},
		"a peer that knows less": {
			own:    Report{second, 300, 9, seen(sawOriginal), nil},
			theirs: Report{first, 1, 1, seen(atTheCopy), nil},
		},
		"a copy that starts": {
			own:    Report{second, restored, 6, seen(atTheCopy), nil},
			theirs: Report{first, 1, 1, seen(sawOriginal), nil},
			want:   Finding{OwnIsOld, 2},
		},
		"a copy that has counted beyond its original": {
			own:    Report{second, 300, 21, seen(atTheCopy, sawRestored), nil},
			theirs: Report{first, 1, 1, seen(sawOriginal), nil},
			want:   Finding{Forked, 2},
		},
		"two that saw different disks of a third": {
			own:    Report{third, 3, 1, seen(sawRestored), nil},
			theirs: Report{first, 1, 1, seen(sawOriginal), nil},
			want:   Finding{Forked, 2},
		},
		"a broker that has joined after the peer's snapshot": {
			own:    Report{third, 3, 1, nil, Roster{{first, original}, {third, 3}}},
			theirs: Report{first, restored, 9, nil, Roster{{first, restored}}},
			want:   Finding{OwnIsForgotten, 3},
		},
		"a broker that has joined while the peer lagged": {
			own:    Report{third, 3, 1, nil, Roster{{first, original}, {third, 3}}},
			theirs: Report{first, original, 1, nil, Roster{{first, original}}},
		},
		"a broker that has joined while the peer was down": {
			own:    Report{third, 3, 1, nil, Roster{{first, original}, {third, 3}}},
			theirs: Report{first, 300, 9, nil, Roster{{first, 0}}},
		},
		"a broker that has joined after the peer was removed": {
			own:    Report{third, 3, 1, nil, Roster{{second, 2}, {third, 3}}},
			theirs: Report{first, original, 1, nil, Roster{{first, original}, {second, 2}}},
		},
		"another incarnation": {
			own:    Report{Disk{2, 23}, restored, 1, nil, nil},
			theirs: Report{first, 1, 1, seen(sawOriginal), nil},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := Compare(c.own, c.theirs); got != c.want {
				t.Errorf("found %+v, want %+v", got, c.want)
			}

			mirrored := c.want
			switch mirrored.Outcome {
			case OwnIsOld:
				mirrored.Outcome = PeerIsOld
			case OwnIsForgotten:
				mirrored.Outcome = PeerIsForgotten
			}
			if got := Compare(c.theirs, c.own); got != mirrored {
				t.Errorf("the peer found %+v, want %+v", got, mirrored)
			}
		})
	}
}

// Whatever parts of a disk's life two brokers have seen, and in whatever order, they agree.
func TestIntactDiskIsNeverDoubted(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))

		own := Report{Disk: first, Session: 1, First: 1}
		var points []Run
		for counter := uint64(1); counter <= 200; counter++ {
			if rng.IntN(4) == 0 {
				own.Session, own.First = own.Session+1, counter
			}
			points = append(points, Run{first, own.Session, counter, counter})
		}

		theirs := Report{Disk: second, Session: 1, First: 1}
		for range 100 {
			own.Seen = own.Seen.With(points[rng.IntN(len(points))])
			theirs.Seen = theirs.Seen.With(points[rng.IntN(len(points))])
		}

		if finding := Compare(own, theirs); finding.Outcome != Agree {
			t.Fatalf("seed %d: %v", seed, finding)
		}
	}
}

func TestHistoryKeepsTheLatestRuns(t *testing.T) {
	const brokers, starts = 40, 40

	var h History
	for start := uint64(1); start <= starts; start++ {
		for node := range metadata.NodeID(brokers) {
			h = h.With(Run{Disk{node, 1}, start, start, start})
		}
	}

	if size := len(Report{Seen: h}.Encode()); len(h) > MaxRuns || size > MaxReportSize {
		t.Errorf("%d runs in %d bytes", len(h), size)
	}
	for node := range metadata.NodeID(brokers) {
		if !h.Contradicts(Run{Disk{node, 1}, 999, starts, starts}) {
			t.Errorf("the last start of node %d is forgotten", node)
		}
	}
}

func FuzzDecodeReport(f *testing.F) {
	f.Add(Report{first, 7, 3, seen(Run{first, 6, 1, 2}, Run{second, 5, 1, 9}), Roster{{first, 7}}}.Encode())
	f.Add([]byte{})

	f.Fuzz(func(t *testing.T, data []byte) {
		report, err := DecodeReport(data)
		if err != nil {
			return
		}

		again, err := DecodeReport(report.Encode())
		if err != nil || !reflect.DeepEqual(again, report) {
			t.Errorf("%+v is read back as %+v (%v)", report, again, err)
		}
	})
}
