//go:build linux

package chaos

import (
	"fmt"
	"io"
)

// leftOut lists the faults of the catalog that are not played here, and why.
var leftOut = []struct{ numbers, why string }{
	{"C3 C4", "power cuts: this machine's disk keeps what was not synced; the tests of log, replication and durability cut the power on a crashing file system"},
	{"C10 with two versions", "make upgrade"},
	{"C11", "a kill for lack of memory is a SIGKILL: C1; 50 GB of log do not fit into a round"},
	{"D1 D2 D5-D9 D11-D14 D18-D23", "faults inside of files and of single system calls: tests on the fault file system"},
	{"N9", "replayed frames: make simulate, and TestDuplicatedAndReordered of replication/internal/raftadapter/raftgroup"},
	{"N10 M1-M3", "copies of segments cut at every byte: tests of log and replication/internal/partition/seeding"},
	{"T1 T4", "a process cannot be given a wall clock of its own; tests of retention with fake clocks"},
	{"M10", "snapshots during a change of the members: TestUncommittedConfiguration and TestSegmentHeaders of log, TestSnapshotDuringAChange of replication; " +
		"there also TestNoChangeBeforeTheFirstCommit for the rest of M5, and TestRestoreFails for that of M12"},
	{"M8", "a paused target: TestMoveLeaderRefused of replication; C5 and T2 pause brokers here"},
}

func printLeftOut(w io.Writer) {
	fmt.Fprintln(w, "left out, as processes cannot show it or something else shows it better:")
	for _, l := range leftOut {
		fmt.Fprintf(w, "  %-22s %s\n", l.numbers, l.why)
	}
	for _, sc := range scenarios {
		if sc.onRequest {
			fmt.Fprintf(w, "%s is too long for a full round: make chaos ONLY=%[1]s\n", sc.number)
		}
	}
}
