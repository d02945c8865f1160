package erasure

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// This file finds out who else may have the records of some topics.

// alwaysUnreached are the places about which the cluster cannot tell.
var alwaysUnreached = []string{
	"backups, Iceberg tables without a line above, and projections' tables",
	"in the archive: topics that were deleted before, and dead letters and scheduled records that no search found",
	"an archive that has ended, and a bucket's versions",
	"what consumers have stored, and dead letters in topics that you may not read",
	"copies that are promoted or whose topic is deleted here, and those whose mirror has no group here that you may describe",
}

// Unreached names the places that may still have the records of an erasure, and that it does not change. Those that
// the cluster knows of come first.
func (e *Eraser) Unreached(ctx context.Context, erasure Listed) []string {
	places := slices.Concat(e.unreachedOfGroups(ctx, erasure.Topics), e.unreachedOfConnectors(ctx, erasure.Topics))
	slices.Sort(places)

	if erasure.KeyForms == 0 {
		places = append(places, "older copies of records that the search no longer found")
	}
	return append(slices.Compact(places), alwaysUnreached...)
}

func (e *Eraser) unreachedOfGroups(ctx context.Context, topics []string) (places []string) {
	readers, err := e.readersOf(ctx, topics)
	if err != nil {
		places = append(places, "other readers, since not all groups could be asked")
	}

	for _, r := range readers {
		if r.table != "" {
			places = append(places, fmt.Sprintf("the table %s, which the projection %s makes of %s", r.table, r.group, r.topic))
		}
	}
	return places
}

func (e *Eraser) unreachedOfConnectors(ctx context.Context, topics []string) (places []string) {
	limited, cancel := context.WithTimeout(ops.Optional(ctx), min(e.Timeout, statusWait))
	defer cancel()

	log, err := connectorstatus.Read(limited, e.transport())
	if err != nil {
		return []string{"what connectors have written, whose reports could not be read"}
	}

	for _, c := range log.Connectors(time.Now()) {
		switch {
		case !slices.Contains(topics, c.Topics.Reads):
			// It has none of the records.
		case c.Type == connectorstatus.IcebergType:
			// The status has a line for its table.
		default:
			places = append(places, fmt.Sprintf("what the %s connector %s has made of %s", c.Type, c.Name, c.Topics.Reads))
		}
	}
	return places
}

// reader is a group that has committed an offset in a topic.
type reader struct {
	group, topic string
	// table is that of a projection, and letterTopic that of a handler. Both may be empty.
	table, letterTopic string
	// copied is what a mirror says of its copy.
	copied CopyMark
}

// readersOf returns the readers of some topics that the user may describe. With an error, some may be missing.
func (e *Eraser) readersOf(ctx context.Context, topics []string) (readers []reader, failure error) {
	ctx, cancel := context.WithTimeout(ops.Optional(ctx), min(e.Timeout, 2*statusWait))
	defer cancel()

	commits, failure := e.commitsIn(ctx, topics)
	for _, c := range commits {
		r := readerOf(c.group, c.topic, c.metadata)
		if !slices.Contains(readers, r) {
			readers = append(readers, r)
		}
	}
	return readers, failure
}

// readerOf returns what the metadata of a commit says about its group.
func readerOf(group, topic, metadata string) reader {
	r := reader{group: group, topic: topic, letterTopic: rules.ParseRunMark(metadata).DeadLetter, copied: parseCopyMark(metadata)}

	mark, _, _ := strings.Cut(metadata, ";")
	if table, isProjection := strings.CutPrefix(mark, protocol.ProjectionMark); isProjection {
		r.table = table
	}
	return r
}
