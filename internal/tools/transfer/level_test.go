package transfer

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

func TestClusterBelowTheFloorIsRefused(t *testing.T) {
	for _, c := range []struct {
		feature   string
		reported  metadata.Level
		want      metadata.Level
		isRefused bool
	}{
		{feature: "metadata.version", reported: 3, want: 0},
		{feature: protocol.LevelFeature, reported: metadata.MinLevel, want: metadata.MinLevel},
		{feature: protocol.LevelFeature, reported: metadata.MinLevel - 1, isRefused: true},
	} {
		feature := kmsg.ApiVersionsResponseFinalizedFeature{Name: c.feature, MaxVersionLevel: int16(c.reported)}
		response := &kmsg.ApiVersionsResponse{FinalizedFeatures: []kmsg.ApiVersionsResponseFinalizedFeature{feature}}

		got, err := levelIn(response)
		if got != c.want || (err != nil) != c.isRefused {
			t.Errorf("%s=%d: level %d, error %v", c.feature, c.reported, got, err)
		}
	}
}
