package archiver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

func TestFencedTopicGoesFirstAndTheOthersMakeUpForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 1000
		other := &metadata.Topic{}
		fence := other.Fence("token").(*metadata.ReplaceConfigs)
		fenced := &metadata.Topic{Configs: fence.Configs}

		var limit uploadThrottle
		began := time.Now()
		for i, step := range []struct {
			topic    *metadata.Topic
			bytes    int64
			passesAt time.Duration
		}{
			{other, 10 * rate, 0},
			{fenced, 2 * rate, 0},
			{fenced, rate, 2 * time.Second},
			{other, rate, 13 * time.Second},
		} {
			limit.take(t.Context(), step.topic, step.bytes, rate)

			if at := time.Since(began).Round(time.Millisecond); at != step.passesAt {
				t.Errorf("step %d passes after %v, want %v", i, at, step.passesAt)
			}
		}
	})
}
