//go:build stories

package virtual

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/stories"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// A rottingStage corrupts a replica when the story's ending stops broker 3, so that no client can notice.
type rottingStage struct{ *Stage }

func (s rottingStage) Stop(id int, how stage.Ending) error {
	err := s.Stage.Stop(id, how)
	if id == 3 && how == stage.Terminate {
		return errors.Join(err, s.Corrupt(id, "orders", 0))
	}
	return err
}

func TestEndingReadsTheFilesOfEachReplica(t *testing.T) {
	text, err := story.Parse(`begin with 3 brokers
create topic orders with 1 partitions and 3 replicas
write 64KiB to orders/0`)
	if err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		s := New()
		defer s.Close()

		result := stories.Play(t.Context(), rottingStage{s}, text, stories.Options{})
		if result.Err != nil || len(result.Violations) != 1 || !result.Violates(stories.OneValue) {
			t.Errorf("found %v, %v; want only %s", result.Violations, result.Err, stories.OneValue)
		}
	})
}
