package floor

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/replication/metadata"
)

func TestDecide(t *testing.T) {
	const (
		floor  = metadata.MinLevel
		below  = floor - 1
		goBack = "can still go back"
	)
	type nodes = []metadata.NodeID
	var (
		upgraded  = broker{supports: metadata.NewestLevel, up: true}
		previous  = broker{supports: floor, up: true}
		old       = broker{supports: below, up: true}
		down      = broker{supports: below}
		givenUp   = broker{supports: below, givenUp: true}
		confirmed = broker{supports: floor, confirmed: true}
	)

	// Broker 1 decides, and leads unless the case names another.
	for name, tt := range map[string]struct {
		second, third broker
		named         nodes
		leader        metadata.NodeID
		isTargetSet   bool

		want    step
		without nodes
		says    []string
	}{
		"all are upgraded":           {second: upgraded, third: upgraded, want: askLeader},
		"the previous release leads": {second: previous, third: previous, leader: 2, want: askLeader},
		"old releases run": {second: old, third: old,
			says: []string{"runs on brokers 2, 3: roll through " + metadata.MinRelease + ", beginning with this broker, or stop all brokers and start all", goBack}},
		"an old release runs, and another broker is named": {second: old, third: down, named: nodes{3}, says: []string{"runs on broker 2:"}},

		"one is down":             {second: upgraded, third: down, says: []string{"no response from broker 3", "--upgrade-without 3", goBack}},
		"one of two is named":     {second: down, third: down, named: nodes{3}, says: []string{"no response from broker 2:", "--upgrade-without 2,3"}},
		"the one down is named":   {second: upgraded, third: down, named: nodes{3}, want: finalizeWithout, without: nodes{3}},
		"a recovery gave them up": {second: givenUp, third: givenUp, want: finalizeWithout, without: nodes{2, 3}},
		"another broker leads": {second: previous, third: down, named: nodes{3}, leader: 2,
			says: []string{"that is broker 2: stop all brokers and start the remaining ones with this version and --upgrade-without 3"}},
		"the named one pauses": {second: upgraded, third: broker{supports: below, wasUp: true}, named: nodes{3},
			says: []string{"no response from broker 3", "3 is ignored, since that broker ran", goBack}},

		"the named one runs an old release": {second: upgraded, third: old, named: nodes{3},
			says: []string{"runs on broker 3", "--upgrade-without 3 is ignored, since that broker runs"}},
		"the named one is upgraded": {second: upgraded, third: upgraded, named: nodes{3}, want: askLeader, says: []string{"3 is ignored"}},
		"the named one is unknown": {second: upgraded, third: down, named: nodes{7},
			says: []string{"no response from broker 3", "--upgrade-without 7 is ignored, since no such broker is registered"}},

		"confirmations are under way":   {second: upgraded, third: upgraded, isTargetSet: true, says: []string{"not all brokers have confirmed"}},
		"one left after it confirmed":   {second: upgraded, third: confirmed, isTargetSet: true, says: []string{"not all brokers have confirmed"}},
		"one left before it confirmed":  {second: upgraded, third: down, isTargetSet: true, says: []string{"--upgrade-without 3"}},
		"the leader crashed in between": {second: upgraded, third: down, named: nodes{3}, isTargetSet: true, want: finalizeWithout, without: nodes{3}},
	} {
		t.Run(name, func(t *testing.T) {
			f := facts{level: below, target: below, self: 1, leader: max(tt.leader, 1), named: tt.named, brokers: []broker{upgraded, tt.second, tt.third}}
			for i := range f.brokers {
				f.brokers[i].node = metadata.NodeID(i + 1)
				f.brokers[i].confirmed = f.brokers[i].confirmed || !tt.isTargetSet
			}
			if tt.isTargetSet {
				f.target = floor
			}

			got := decide(f)
			if got.step != tt.want || !slices.Equal(got.without, tt.without) {
				t.Errorf("step %d without %v, want step %d without %v", got.step, got.without, tt.want, tt.without)
			}
			for _, text := range tt.says {
				if !strings.Contains(got.reason, text) {
					t.Errorf("the reason lacks %q: %s", text, got.reason)
				}
			}
			if tt.isTargetSet && strings.Contains(got.reason, goBack) {
				t.Errorf("the reason promises a way back after finalizing: %s", got.reason)
			}
		})
	}
}
