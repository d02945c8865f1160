package share

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// The end of a session waits for its fetch, and the member's next session waits for that end.
func TestASessionEndsBeforeTheNextBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events, m := make(chan string, 3), member{"g", "m"}
		all := sessions{limit: func() int { return 1 }, all: map[member]*session{}, byConnection: map[context.Context]int{}, leave: func(member, sharegroup.Partition) { events <- "left" }}
		connection, hangUp := context.WithCancel(t.Context())
		s, _ := all.open(connection, m)
		all.update(s, []*part{{}}, nil, nil)
		all.beginFetch(s)
		if _, failure := all.open(connection, member{"g", "other"}); failure == nil {
			t.Error("a session beyond the limit")
		}
		hangUp()
		synctest.Wait()
		go func() {
			all.open(t.Context(), m)
			events <- "opened"
		}()
		synctest.Wait()
		events <- "fetched"
		s.fetches.Done()
		if got := fmt.Sprintln(<-events, <-events, <-events); got != "fetched left opened\n" {
			t.Error(got)
		}
	})
}
