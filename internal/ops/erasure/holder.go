package erasure

import "slices"

// Holder is the state of something beyond the brokers' disks that holds records and erases them by itself.
type Holder struct {
	// Name is such as "archive".
	Name     string   `json:"name"`
	Progress Progress `json:"progress"`
	// State says the same in words, with the reason or the date.
	State string `json:"state"`
}

// Progress is how far a holder has come with an erasure.
type Progress string

const (
	// Pending has work left, or cannot tell.
	Pending Progress = "pending"
	// Expiring has done its work, and keeps older states with the records until they expire.
	Expiring Progress = "expiring"
	// Clean has none of the records.
	Clean Progress = "clean"
)

// holdersThatAre returns the holders with some progress.
func (s Status) holdersThatAre(progress Progress) []Holder {
	return slices.DeleteFunc(slices.Clone(s.Holders), func(h Holder) bool { return h.Progress != progress })
}
