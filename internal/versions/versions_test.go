package versions

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

func TestObstacle(t *testing.T) {
	const floor = int(metadata.MinLevel)

	for name, tt := range map[string]struct {
		level, supports int
		want            string
	}{
		"a new broker in an old cluster":        {floor - 1, floor + 1, "waits for cluster level"},
		"the release between in an old cluster": {floor - 1, floor, ""},
		"a new broker at the floor":             {floor, floor + 1, ""},
		"an old broker that returns":            {floor, floor - 1, "supports only level"},
		"a broker whose level is unknown":       {floor, 0, ""},
	} {
		status := &tags.BrokerStatus{Level: tt.level, TargetLevel: tt.level, Brokers: []tags.Peer{{Node: 3, MaxLevel: tt.supports}}}

		got := Obstacle(status, 3)
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
