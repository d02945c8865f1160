package virtual

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

// firstTwin is added to a node id to give the number of its twin's machine.
const firstTwin = 1000

// StartTwin implements [stage.Stage].
func (s *Stage) StartTwin(twin stage.Twin) error {
	if twin.IsStranger {
		return stage.ErrCannotPlay
	}

	m := s.machine(firstTwin + twin.ID)
	if twin.HasCopy {
		err := restoreAll(m.disk.files(), s.machine(twin.ID).disk.copied)
		if err != nil {
			return err
		}
	}

	m.start(stage.Broker{ID: twin.ID, Join: twin.Join, Settings: twin.Settings})
	return nil
}

// TwinStatus implements [stage.Stage].
func (s *Stage) TwinStatus(id int) stage.Status { return s.Status(firstTwin + id) }

// KillTwins implements [stage.Stage].
func (s *Stage) KillTwins() error {
	for _, m := range s.allMachines() {
		if m.id > firstTwin {
			m.stop(stage.Kill)
		}
	}
	return nil
}

// MountCopy implements [stage.Stage].
func (s *Stage) MountCopy(int) error { return stage.ErrCannotPlay }

// CheckCopy implements [stage.Stage].
func (s *Stage) CheckCopy(int) error { return stage.ErrCannotPlay }

// ShareCore implements [stage.Stage].
func (s *Stage) ShareCore(context.Context, int, time.Duration) error { return stage.ErrCannotPlay }

// Metrics implements [stage.Stage].
func (s *Stage) Metrics(context.Context, int) (string, error) { return "", stage.ErrCannotPlay }
