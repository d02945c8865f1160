package virtual

import "github.com/millrace/millrace/internal/archive/store"

// Archive implements [stage.Archives].
func (s *Stage) Archive() (_ store.Store, location string, _ error) {
	return &s.archive, s.archive.String(), nil
}
