package erasure

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/protocol/tags"
)

func TestTheStateOfATable(t *testing.T) {
	const earlier, last, later = 1, 2, 3
	oldID, newID := [16]byte{1}, [16]byte{2}
	erasedID := topicIDText(oldID)

	// The erasure 7 has two orders for the topic, and one for another.
	order := func(id, erasure uint64, topic string) tags.ErasureListed {
		return tags.ErasureListed{ID: id, Erasure: erasure, Topics: []string{topic}, TopicIDs: [][16]byte{oldID}}
	}
	orders := []tags.ErasureListed{order(earlier, 7, "t"), order(last, 7, "t"), order(later, 8, "t"), order(4, 7, "other")}

	type erased = connectorstatus.Erased
	expiring := erased{TopicID: erasedID, Done: last, HasOldFiles: true, ExpiresAt: time.Date(2027, 1, 10, 22, 58, 30, 0, time.UTC)}
	heldUp := expiring
	heldUp.Obstacle = "the disk is full"

	for name, c := range map[string]struct {
		isStopped, isCreatedAgain bool
		erased                    erased
		want                      Progress
		words                     string
	}{
		"has told nothing":       {want: Pending, words: "yet to remove the rows"},
		"has done a part":        {erased: erased{TopicID: erasedID, Done: earlier, Clean: earlier}, want: Pending, words: "yet to remove the rows"},
		"has not swept":          {erased: erased{TopicID: erasedID, Done: last, HasOldFiles: true}, want: Pending, words: "yet to delete"},
		"has older snapshots":    {erased: expiring, want: Expiring, words: "clean; older snapshots expire by 2027-01-10T23:00:00Z"},
		"is held up":             {erased: heldUp, want: Pending, words: "the disk is full"},
		"is stopped before":      {isStopped: true, erased: expiring, want: Pending, words: "its connector is stopped"},
		"is stopped afterwards":  {isStopped: true, erased: erased{TopicID: erasedID, Done: last, Clean: last}, want: Clean},
		"is at a later erasure":  {erased: erased{TopicID: erasedID, Done: later, Clean: last, HasOldFiles: true}, want: Clean},
		"holds an earlier topic": {erased: erased{TopicID: "earlier", Done: later, Clean: later}, want: Pending},
		"holds a later topic":    {isCreatedAgain: true, erased: erased{TopicID: topicIDText(newID)}, want: Clean},
		"has gone on in a copy":  {isCreatedAgain: true, erased: erased{TopicID: topicIDText(newID), HasOldFiles: true}, want: Pending},
	} {
		connector := connectorstatus.Connector{State: connectorstatus.Running, Erased: c.erased}
		connector.Topics.Reads = "t"
		if c.isStopped {
			connector.State = connectorstatus.Stopped
		}

		facts, _ := factsOfTable(connector, orders, 7)
		facts.presentID = erasedID
		if c.isCreatedAgain {
			facts.presentID = topicIDText(newID)
		}

		if progress, state := facts.judge(); progress != c.want || !strings.Contains(state, c.words) {
			t.Errorf("a table that %s is %s: %q; want %s with %q", name, progress, state, c.want, c.words)
		}
	}
}
