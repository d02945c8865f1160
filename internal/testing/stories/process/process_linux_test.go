package process

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/story"
)

func TestEventsOfADriver(t *testing.T) {
	for line, want := range map[string]event{
		"p1 acknowledged 2 17":      {client: "p1", kind: acknowledged, partition: 2, offset: 17},
		"r1 consumed 0 5 x70313a37": {client: "r1", kind: consumed, offset: 5, value: "p1:7"},
		"r1 consumed 0 6 x":         {client: "r1", kind: consumed, offset: 6},
	} {
		got, err := parseEvent(line)
		if err != nil || got != want {
			t.Errorf("%q gives %+v and %v, want %+v", line, got, err, want)
		}
	}

	refusal, err := parseEvent("p1 refused the timestamp is invalid")
	if err != nil || refusal.err.Error() != "the timestamp is invalid" {
		t.Errorf("a refusal gives %+v and %v", refusal, err)
	}

	for _, line := range []string{"", "p1 acknowledged", "p1 acknowledged 2 None", "p1 sang a song"} {
		_, err := parseEvent(line)
		if err == nil {
			t.Errorf("%q was taken for an event", line)
		}
	}
}

func TestFilesGetTheTimeThatTheClockShowedWhenTheyWereWritten(t *testing.T) {
	const day = 24 * time.Hour
	step := time.Now().Truncate(time.Second)
	clock := &wallClock{steps: []clockStep{{since: step, ahead: day}}, dated: map[int64]bool{}}

	dir := t.TempDir()
	before, after := step.Add(-time.Minute), step.Add(time.Minute)
	writeAt(t, filepath.Join(dir, "before"), before)
	writeAt(t, filepath.Join(dir, "after"), after)

	// The second start of a broker must not move them again.
	for range 2 {
		must(t, clock.dateFiles(dir))
	}

	for name, want := range map[string]time.Time{"before": before, "after": after.Add(day)} {
		info, err := os.Stat(filepath.Join(dir, name))
		must(t, err)
		if !info.ModTime().Equal(want) {
			t.Errorf("the file from %s the step is dated %v, want %v", name, info.ModTime(), want)
		}
	}
}

func TestRepositoryHasTheDrivers(t *testing.T) {
	for _, name := range []string{"clients.py", "Clients.java"} {
		_, err := os.Stat(filepath.Join(repositoryRoot(t), driverSources, name))
		must(t, err)
	}
}

func TestRoutinesAreStories(t *testing.T) {
	for _, name := range []string{"rolling", "migrate"} {
		readStory(t, "testdata/"+name+".story")
	}
}

func readStory(t *testing.T, file string) story.Story {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)

	parsed, err := story.Parse(string(text))
	must(t, err)
	return parsed
}

func writeAt(t *testing.T, path string, modified time.Time) {
	t.Helper()
	must(t, os.WriteFile(path, nil, 0o600))
	must(t, os.Chtimes(path, modified, modified))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func repositoryRoot(t *testing.T) string {
	root, err := filepath.Abs("../../../..")
	must(t, err)
	return root
}
