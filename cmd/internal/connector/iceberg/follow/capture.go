package follow

import (
	"encoding/json"
	"fmt"
	"sort"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/captured"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/rows"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

// capture is what has been read of the capturing connector's position topic. Its methods do no I/O.
type capture struct {
	captured.Ref
	next int64 // the first offset that is unread

	// The layout of each record up to clock is known.
	clock       captured.Clock
	layouts     []layout // the oldest first
	description captured.Description
}

type layout struct {
	captured.Layout
	reader typed.Reader // nil until a record has needed it
}

func (c *capture) take(update source.Update) error {
	for _, page := range update.Pages {
		for _, record := range page.Records {
			if err := c.takeRecord(record); err != nil {
				return fmt.Errorf("the position of the connector %s has a record %.80q that no connector wrote; delete that connector, and run it again", c.Connector, record.Key)
			}
		}
		c.next = page.Next
	}
	return nil
}

func (c *capture) takeRecord(record *kgo.Record) (err error) {
	key := string(record.Key)

	switch {
	case record.Value == nil && key == captured.TablePrefix+c.Table:
		const reason = "is no longer captured, so first list it again"
		c.description.Mismatch = captured.Mismatch{NoticedAt: captured.ClockOf(record.Timestamp), Reason: reason}

	case record.Value == nil:
		// Another table was removed from the file.

	case key == captured.PositionKey:
		var position struct{ Clock captured.Clock }
		err = json.Unmarshal(record.Value, &position)
		c.clock = position.Clock

	case key == captured.TablePrefix+c.Table:
		var table struct{ Description captured.Description }
		err = json.Unmarshal(record.Value, &table)
		c.description = table.Description

	case strings.HasPrefix(key, captured.LayoutPrefix):
		var stored captured.Layout
		err = json.Unmarshal(record.Value, &stored)
		if stored.Table == c.Table {
			c.layouts = append(c.layouts, layout{Layout: stored})
		}
	}
	return err
}

// readerAt returns the reader for a record with some timestamp.
//
// Records can be older than all layouts, if their connector stored none or was deleted. They are read with the
// oldest columns that are known. The description warns of them, or a snapshot makes them obsolete.
func (c *capture) readerAt(timestamp time.Time) typed.Reader {
	if len(c.layouts) == 0 {
		c.layouts = []layout{{Layout: captured.Layout{Columns: c.description.Columns}}}
	}

	at := captured.ClockOf(timestamp)
	later := sort.Search(len(c.layouts), func(i int) bool { return c.layouts[i].Since > at })

	l := &c.layouts[max(later-1, 0)]
	if l.reader == nil {
		l.reader = rows.NewCapturedReader(l.Columns)
	}
	return l.reader
}
