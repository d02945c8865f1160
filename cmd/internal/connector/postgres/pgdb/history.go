package pgdb

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pglogrepl"
)

// History says which log a server has.
type History struct {
	// SystemID is shared by a server, its standbys and its physical backups.
	SystemID string
	// Timeline is the present one. Each promotion begins another.
	Timeline int32
	// Ends has the end of the present timeline, and the place where the server has left each earlier one.
	Ends map[int32]LSN
	// Refusal is why the server has not told of the earlier timelines, if it has not.
	Refusal error
}

// History asks the server, and about earlier timelines only if known is one of them. It is
// called before [Stream.Start].
func (s *Stream) History(ctx context.Context, known int32) (History, error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()

	system, err := pglogrepl.IdentifySystem(ctx, s.conn)
	if err != nil {
		return History{}, fmt.Errorf("identify the database: %w", err)
	}

	history := History{SystemID: system.SystemID, Timeline: system.Timeline, Ends: map[int32]LSN{system.Timeline: system.XLogPos}}
	if known == 0 || known >= system.Timeline {
		return history, nil
	}

	file, err := pglogrepl.TimelineHistory(ctx, s.conn, system.Timeline)
	if IsRefusal(err) {
		// The connector can still be deleted.
		history.Refusal = err
		return history, nil
	}
	if err != nil {
		return History{}, fmt.Errorf("read the database's timelines: %w", err)
	}

	history.addForks(string(file.Content))
	return history, nil
}

// addForks reads a history file, whose lines have a timeline, its end and a reason. Others are comments.
func (h History) addForks(file string) {
	for line := range strings.Lines(file) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}

		timeline, timelineErr := strconv.ParseInt(fields[0], 10, 32)
		end, endErr := pglogrepl.ParseLSN(fields[1])
		if timelineErr == nil && endErr == nil {
			h.Ends[int32(timeline)] = end
		}
	}
}
