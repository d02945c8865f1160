package archiver_test

import (
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/server/admin"
)

func init() {
	addCommands(map[string]command{
		"order":   (*scene).order,
		"erasure": (*scene).erasure,
		"chunks":  (*scene).chunks,
	})
}

func (s *scene) order(args []string) (string, error) {
	_, err := erasetest.Order(s.cluster.ctx(), s.cluster.client.Kgo(), args[0], args[1:]...)
	return "", err
}

// erasure takes "NUMBER archive" or "NUMBER replica", and returns what broker 1 says about that.
func (s *scene) erasure(args []string) (string, error) {
	call := tags.ErasureRequest{Status: uint64(number(args[0]))}
	answer, err := ops.CallErasure(s.cluster.ctx(), admin.KgoTransport(s.cluster.client.Kgo()), 1, call)
	if err != nil {
		return "", err
	}
	if answer.Status == nil {
		return "", errors.New(answer.Message)
	}

	state := answer.Status.Archive
	if args[1] == "replica" {
		state = &tags.ErasureArchive{Pending: answer.Status.Replicas[0].Pending}
	}

	switch {
	case state == nil:
		return "none", nil
	case state.Pending != "":
		return "pending: " + state.Pending, nil
	case !state.ExpiresBy.IsZero():
		return "expiring", nil
	}
	return "clean", nil
}

// chunks says of each chunk of a topic whether the point at the noted time had it.
func (s *scene) chunks(args []string) (string, error) {
	newest, entry, err := s.newestEntry(args[0])
	if err != nil {
		return "", err
	}

	noted, err := archive.OpenWithKeys(s.observer(), s.store, s.keys, "", s.notedTime)
	if err != nil {
		return "", err
	}
	old := s.objectsOf(noted.Point)

	var shown []string
	for _, name := range s.chunksOf(newest.Point, entry) {
		age := "new"
		if slices.Contains(old, name) {
			age = "old"
		}
		shown = append(shown, age)
	}
	return strings.Join(shown, " "), nil
}
