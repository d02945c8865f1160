//go:build stories

package virtual

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/stories"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// A crashingStage has a broker exit when the story copies its folder, which takes no time.
type crashingStage struct{ *Stage }

func (s crashingStage) CopyFolder(id int) error {
	m := s.machine(id)
	m.exit(m.process.Load(), errors.New("an invariant does not hold"))
	return nil
}

func TestKillDoesNotHideAnExit(t *testing.T) {
	text, err := story.Parse(`begin with 3 brokers
copy the folders of brokers 2
kill brokers 2
start brokers 2`)
	if err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		s := New()
		defer s.Close()

		result := stories.Play(t.Context(), crashingStage{s}, text, stories.Options{StopAt: stories.BrokerStaysUp})
		if !result.Violates(stories.BrokerStaysUp) {
			t.Errorf("found %v, %v; want %s", result.Violations, result.Err, stories.BrokerStaysUp)
		}
	})
}
