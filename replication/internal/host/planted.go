package host

import (
	"errors"
	"io/fs"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
)

// makeLostAnew is the bug planted.NoIncarnation, in no ordinary build: what is
// missing of a replica is made as it was when the replica was created, under the
// old incarnation.
func (h *Host) makeLostAnew(a datadir.Assignment) error {
	if _, err := log.ReadIdentity(h.config.FS, h.dir(a)); errors.Is(err, fs.ErrNotExist) {
		anew := []datadir.Assignment{a}
		err := h.makeReplicas(anew)[0]
		if l := anew[0].Log; l != nil {
			err = errors.Join(err, l.Close())
		}
		return err
	}
	if incarnation, voted := h.votes.Incarnation(a.Group()); !voted || incarnation != a.Replica.Incarnation {
		return h.votes.Register(a.Group(), a.Replica.Incarnation)
	}
	return nil
}
