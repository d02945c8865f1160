package deadletter

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
)

// Resend is how far a group's --start-over has come in a partition. Such a run also sends the letters
// that the rest of a Progress takes for sent, and forgets none, since other groups share that. So only
// the Resend tells the same command where to go on after an interruption.
//
// A partition has one at most, from the beginning of a run to its end. The zero value is none.
type Resend struct {
	// ID is the ResendID of the run's selection.
	ID string `json:"id"`
	// Next is the offset before which the run has sent its letters.
	Next int64 `json:"next"`
}

// ResendID returns what the runs of one command have in common. Its length is fixed, so the Resend of a
// run that nobody finishes takes little room.
func ResendID(s Selection) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", s.Group, s.Grep, s.Filter))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// BeginResend returns the progress with the Resend of a selection. It keeps that of an interrupted run,
// and replaces one of another selection.
func (p Progress) BeginResend(s Selection) Progress {
	if !p.resends(s) {
		p.Resend = Resend{ID: ResendID(s)}
	}
	return p
}

// EndResend returns the progress without a Resend, so that the next one sends all letters.
func (p Progress) EndResend() Progress {
	p.Resend = Resend{}
	return p
}

func (p Progress) resends(s Selection) bool { return p.Resend.ID == ResendID(s) }
