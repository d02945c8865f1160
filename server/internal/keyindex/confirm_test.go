package keyindex

import (
	"testing"
	"time"
)

func TestConfirmationServesOnlyItsTerm(t *testing.T) {
	now := time.Now()
	last := confirmation{term: 3, asked: now}

	if !last.servesStaleRead(3, now) {
		t.Error("a new confirmation does not serve its term")
	}
	if last.servesStaleRead(5, now) {
		t.Error("a confirmation serves a later term")
	}
}
