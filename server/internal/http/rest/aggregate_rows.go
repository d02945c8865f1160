package rest

import (
	"bufio"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/aggregate"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

var rowsParameters = []parameter{
	{name: "since", kind: "string", doc: "Only the windows that end after this time, such as 2h or 2026-11-01T10:00:00Z."},
	{name: "limit", kind: "integer", doc: "The most rows, up to 50,000. Without it, more rows than that, or than fit into 16 MiB, are a 400."},
}

func getRows(c *call) error {
	limit, err := c.number("limit", gateway.MaxRows, 1, gateway.MaxRows)
	if err != nil {
		return err
	}

	snapshot, err := c.AggregateRows(c.R.PathValue("topic"), c.query.Get("since"), int(limit))
	if err != nil {
		return err
	}

	// A caller who has set no limit may add up the rows without a look at "more".
	if snapshot.HasMore && !c.query.Has("limit") {
		return web.Invalid("the table has %d rows, and one response has room for %d of them", snapshot.TableRows, len(snapshot.Rows)).
			WithHint("ask for recent windows with since, or for the newest and largest rows with limit; a Kafka client can read all")
	}

	// The rows stay in memory for as long as a slow client takes.
	release, err := c.Server.Gateway.Hold(snapshot.Bytes)
	defer release()
	if err != nil {
		return err
	}

	c.sendRows(snapshot)
	return nil
}

// sendRows responds with each row on a line of its own.
func (c *call) sendRows(snapshot *aggregate.Snapshot) {
	c.W.Header().Set("Content-Type", "application/json")
	out := bufio.NewWriterSize(c, 32<<10)
	fmt.Fprintf(out, `{"more":%t,`, snapshot.HasMore)
	if !snapshot.Updated.IsZero() {
		fmt.Fprintf(out, `"updated":%q,`, snapshot.Updated.UTC().Format(time.RFC3339Nano))
	}
	fmt.Fprint(out, `"rows":[`)

	var line []byte
	separator := "\n"
	for _, row := range snapshot.Rows {
		line = snapshot.Layout.AppendValue(append(line[:0], separator...), row)
		if _, err := out.Write(line); err != nil {
			// The client is gone.
			return
		}
		separator = ",\n"
	}

	fmt.Fprint(out, "\n]}\n")
	_ = out.Flush() // fails only if the client is gone
}
