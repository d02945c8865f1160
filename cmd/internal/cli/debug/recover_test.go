package debug

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// TestRecoverReports holds what an operator is shown in each state, and what is missing
// then on the command line.
func TestRecoverReports(t *testing.T) {
	runs := func(node metadata.NodeID, end segment.Offset) replication.ReplicaState {
		return replication.ReplicaState{Node: node, Up: true, Known: true, LastTerm: 3, LastIndex: segment.Index(end) + 4, Start: 100, End: end, HighWatermark: 870}
	}
	silent := func(node metadata.NodeID) replication.ReplicaState {
		return replication.ReplicaState{Node: node, Failure: "the broker does not answer"}
	}
	for name, row := range map[string]struct {
		options debugRecoverOptions
		report  replication.RecoverReport
	}{
		"gone": {debugRecoverOptions{from: -1, accept: true},
			replication.RecoverReport{Leader: -1, Best: 1, Replicas: []replication.ReplicaState{runs(1, 900), silent(2), silent(3)}, MayRun: []int32{2, 3}}},
		"vouched": {debugRecoverOptions{from: -1, gone: []int32{2, 3}},
			replication.RecoverReport{Leader: -1, Best: 1, Replicas: []replication.ReplicaState{runs(1, 900), silent(2), silent(3)}, MayRun: []int32{2, 3}}},
		"shorter": {debugRecoverOptions{from: 2, gone: []int32{3}},
			replication.RecoverReport{Leader: -1, Best: 1, Replicas: []replication.ReplicaState{runs(1, 900), runs(2, 880), silent(3)}, MayRun: []int32{3}}},
		"nothing": {debugRecoverOptions{from: -1, accept: true},
			replication.RecoverReport{Leader: -1, Best: -1, Replicas: []replication.ReplicaState{{Node: 1, Up: true, Missing: true, Failure: replication.ErrLostReplica.Error()}}}},
		"stopped": {debugRecoverOptions{from: -1, accept: true},
			replication.RecoverReport{Leader: -1, Best: -1, Replicas: []replication.ReplicaState{silent(2)}, MayRun: []int32{2}}},
		"waits": {debugRecoverOptions{from: -1, accept: true},
			replication.RecoverReport{Leader: -1, Best: -1, Recovering: true, Waiting: []int32{3}, MayRun: []int32{3},
				Replicas: []replication.ReplicaState{{Node: 1, Up: true, Failure: replication.ErrBeingRecovered.Error()}, silent(3)}}},
	} {
		for _, format := range []string{"text", "json"} {
			var page, errors bytes.Buffer
			a := &app.App{Environment: app.Environment{Out: &page, Err: &errors}, Format: format}
			o := row.options
			o.app, o.topic, o.partition = a, "orders", 3
			out := o.output(&row.report)
			if err := a.Print(out, func(w io.Writer) { o.write(w, out) }); err != nil {
				t.Fatal(err)
			}
			code := a.Report(t.Context(), o.check(out))
			clitest.Golden(t, "debug-recover-"+name+"."+format, code, page.String(), errors.String())
		}
	}
}

// TestRecoverPromisesNoLostLog: a dry run does not go on with a log that is not there.
func TestRecoverPromisesNoLostLog(t *testing.T) {
	whole := replication.ReplicaState{Node: 1, Up: true, Known: true, LastIndex: 9, End: 5}
	for _, lost := range []replication.ReplicaState{{Node: 2, Up: true, Missing: true}, {Node: 2, Up: true, OtherDisk: true}} {
		for from, replicas := range map[int32][]replication.ReplicaState{-1: {lost}, 2: {whole, lost}} {
			var page strings.Builder
			o := debugRecoverOptions{from: from}
			o.write(&page, o.output(&replication.RecoverReport{Leader: -1, Best: -1, Replicas: replicas}))
			if strings.Contains(page.String(), "would go on") || strings.Contains(page.String(), "--allow-empty") != (from < 0) {
				t.Errorf("--from %d of %+v:\n%s", from, replicas, &page)
			}
		}
	}
}
