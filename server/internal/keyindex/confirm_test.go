package keyindex

import (
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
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

func TestConfirmationServesOnlyLinearizableReadsThatArrivedBeforeIt(t *testing.T) {
	asked := time.Now()
	last := confirmation{term: 3, asked: asked}

	for name, row := range map[string]struct {
		term    segment.Term
		arrived time.Time
		served  bool
	}{
		"arrived before":             {term: 3, arrived: asked.Add(-time.Nanosecond), served: true},
		"arrived at the same time":   {term: 3, arrived: asked},
		"arrived after":              {term: 3, arrived: asked.Add(time.Nanosecond)},
		"arrived at an unknown time": {term: 3},
		"read in a later term":       {term: 5, arrived: asked.Add(-time.Nanosecond)},
	} {
		served := last.serves(Consistency{Arrived: row.arrived}, row.term, asked.Add(time.Millisecond))
		if served != row.served {
			t.Errorf("%s: served is %t, want %t", name, served, row.served)
		}
	}
}
