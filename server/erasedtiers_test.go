package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// tierJobs gives the broker an archive, and waits until the records of "jobs" have left the disk.
func (s *shareScene) tierJobs() {
	s.config.Archive = s.TempDir()
	s.config.Settings["millrace.archive.interval.ms"] = "50"
	s.config.Settings["log.retention.check.interval.ms"] = "20"
	s.restart()
	s.Cleanup(func() { s.broker.Kill() }) // before its archive is removed

	s.call(apitest.EditRequest("jobs", protocol.TieredKey+"=true", "local.retention.ms=1"), nil)
	apitest.Eventually(s.T, "local retention", func() bool {
		replica, runs := s.broker.host.Partition(s.topic, 0)
		return runs && replica.Log().StartOffset() > 0
	})
}

func TestAQueueDropsTieredJobsOnceTheArchiveHasErasedThem(t *testing.T) {
	t.Parallel()
	s := newShareScene(t)
	jobs := []*kgo.Record{{Value: []byte("a")}, {Key: []byte("x"), Value: []byte("x")}, {Value: []byte("b")}}
	apitest.Must(t, s.client.ProduceSync(t.Context(), jobs...).FirstErr())
	s.tierJobs()

	// Without its points the archive stops, and still serves its chunks.
	points := filepath.Join(s.config.Archive, s.broker.host.ClusterID(), "points")
	apitest.Must(t, os.Rename(points, points+".away"))
	apitest.Must(t, os.WriteFile(points, nil, 0o600))

	number, err := erasetest.Order(t.Context(), s.client, "jobs", "x")
	apitest.Must(t, err)
	apitest.Eventually(t, "the local log to be done", func() bool {
		return strings.Contains(fmt.Sprint(erasetest.CheckClean(t.Context(), s.client, number, 1)), "waits for the archive")
	})

	// The queue reads all three jobs now, and the local log has no further erasure to tell of.
	w := s.join("w")
	w.take("a1")

	apitest.Must(t, os.Remove(points))
	apitest.Must(t, os.Rename(points+".away", points))
	apitest.Must(t, erasetest.Await(t.Context(), s.client, number, 1))
	w.take("b1")
}
