package top

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/client"
)

func TestLagBehindAnOpenTransaction(t *testing.T) {
	g := toGroup(client.GroupLag{Records: 6, Withheld: 105})
	facts := groupDetail(Snapshot{Groups: []Group{g}}, g.Name).subject.facts
	if got := g.lagCell().text; got != "6 +105 txn" || !slices.Contains(facts, "105 more behind an open transaction") {
		t.Errorf("the table has %q, and the details %q", got, facts)
	}
}
