//go:build external

package interop

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

const (
	// packedTopic has so few records that the archive keeps them in packs. So has otherTopic, which loses none.
	packedTopic = "payments"
	otherTopic  = "visits"
)

// archiveScene is an erasureScene whose brokers have an archive.
type archiveScene struct {
	*erasureScene
	bucket string
}

// TestExternalErasureInTheArchive judges the command by the objects of the bucket, and by restores.
func TestExternalErasureInTheArchive(t *testing.T) {
	install(t, unpackingClient)

	bucket := t.TempDir()
	s := archiveScene{bucket: bucket, erasureScene: newErasureScene(t, "--archive", bucket,
		"-c", "millrace.archive.interval.ms=1000", "-c", "millrace.archive.keep.ms=10000", "-c", "log.retention.check.interval.ms=200")}
	s.plantInTiers()
	s.plantInPacks()
	s.wantDocumentsUnpacked()

	// A restore leaves aborted records out.
	readsCommitted := kgo.FetchIsolationLevel(kgo.ReadCommitted())
	want := map[string][]record{}
	for _, topic := range []string{erasedTopic, packedTopic, otherTopic} {
		want[topic] = s.withoutMarker(s.stored(t, topic, readsCommitted))
	}

	status := s.mustRun("erase", erasedTopic, packedTopic, "--key", s.marker, "-y", "--wait")
	if !strings.Contains(status, "new points are clean; older ones expire by") {
		t.Fatalf("the status does not tell of the older points:\n%s", status)
	}
	check(t, judge(want[erasedTopic], recordsOf(s.stored(t, erasedTopic, readsCommitted)), whole))

	// New leaders must not bring the records back.
	check(t, s.nodes.Kill(1))
	check(t, s.nodes.Start(t.Context()))
	eventually(t, func() error {
		_, err := s.run("erase", "status", "1")
		return err
	})

	// From here on no sweep deletes anything.
	for node := 1; node <= 3; node++ {
		check(t, s.nodes.Kill(node))
	}
	if finds := s.find(bucket); len(finds) > 0 {
		t.Fatalf("the status is clean, and the bucket has the marker in %q", finds)
	}
	s.restoreEachPoint(want)
}

// run returns the output of a command of the program. Its error has that too.
func (s archiveScene) run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()

	command := exec.CommandContext(ctx, s.binary, args...)
	command.Env = append(os.Environ(), "MILLRACE_BROKERS="+s.brokers, "MILLRACE_TIMEOUT=1m")

	out, err := command.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s", args, err, out)
	}
	return string(out), nil
}

func (s archiveScene) mustRun(args ...string) string {
	s.t.Helper()
	out, err := s.run(args...)
	check(s.t, err)
	return out
}

// hasFind reports whether one of the script's lines has a text.
func hasFind(finds []string, text string) bool {
	return slices.ContainsFunc(finds, func(find string) bool { return strings.Contains(find, text) })
}

// plantInTiers leaves the marker in chunks with each codec, and in no broker's segments.
func (s archiveScene) plantInTiers() {
	s.plantInEachCodec()
	s.plantInTransactions()
	s.mustRun("topic", "alter", erasedTopic, "-c", "remote.storage.enable=true", "-c", "local.retention.ms=1")

	eventually(s.t, func() error {
		for node := 1; node <= 3; node++ {
			if finds := s.find(s.nodes.DataDir(node)); hasFind(finds, ".log\t") {
				return fmt.Errorf("broker %d still has the marker in %q", node, finds)
			}
		}
		return nil
	})

	finds := s.find(s.bucket)
	for _, in := range codecs {
		if !hasFind(finds, ".chunk\t"+in.name) {
			s.t.Fatalf("no chunk has the marker in a batch with codec %s, only %q", in.name, finds)
		}
	}
}

// plantInPacks leaves the marker in packs that another topic needs too.
func (s archiveScene) plantInPacks() {
	before := s.find(s.bucket)

	for _, part := range []struct{ topic, pattern string }{{otherTopic, "oo"}, {packedTopic, "omo"}} {
		records := s.batches(part.pattern)
		for _, r := range records {
			r.Topic = part.topic
		}
		s.write(s.t, s.create(s.t, part.topic), zstd, records)
	}
	s.mustRun("archive", "sync")

	added := slices.DeleteFunc(s.find(s.bucket), func(find string) bool { return slices.Contains(before, find) })
	if !hasFind(added, ".pack\tzstd") {
		s.t.Fatalf("no new pack has the marker, only %q", added)
	}
}

// wantDocumentsUnpacked shows that the script would find the marker in a point's metadata, by another text
// that is stored as bytes in a compressed document.
func (s archiveScene) wantDocumentsUnpacked() {
	text := rand.Text()
	var offsets kadm.Offsets
	for partition := range int32(partitions) {
		offsets.Add(kadm.Offset{Topic: otherTopic, Partition: partition, LeaderEpoch: -1, Metadata: strings.Repeat(text, 150)})
	}
	eventually(s.t, func() error { return s.admin.CommitAllOffsets(s.t.Context(), "readers", offsets) })
	s.mustRun("archive", "sync")

	if finds := s.findText(text, s.bucket); !hasFind(finds, ".offsets\tdocument") {
		s.t.Fatalf("the script finds a commit's metadata only in %q", finds)
	}
}

// restoreEachPoint restores the topics of all points that are left into a new cluster, under other names.
func (s archiveScene) restoreEachPoint(want map[string][]record) {
	t := s.t
	bucket, err := store.Open(s.bucket, store.Options{})
	check(t, err)
	points, err := archive.Points(t.Context(), bucket, "")
	check(t, err)
	if len(points) < 2 {
		t.Fatalf("the first clean point and the one that notes the sweep must be left, not %d", len(points))
	}

	s.stage = newDefaultStage(t, localcluster.Config{Binary: s.binary, Ports: freePorts(t, 1)})
	for _, point := range points {
		for topic, records := range want {
			name := fmt.Sprint(topic, "-", point.Number)
			s.mustRun("restore", s.bucket, "--at", point.Time.Format(time.RFC3339Nano), "--topics", topic, "--as", name, "-y")
			check(t, judge(records, recordsOf(s.stored(t, name)), whole))
		}
	}

	if finds := s.find(filepath.Dir(s.nodes.LogFile(1))); len(finds) > 0 {
		t.Fatalf("a restore has brought the marker back, in %q", finds)
	}
}
