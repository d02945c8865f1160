package mirror

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/tools/mirror"
)

func TestProgressLines(t *testing.T) {
	var meter copyMeter
	for i, c := range []struct {
		mirror.Stats
		want string
	}{
		{mirror.Stats{Lag: 1000, Age: time.Hour}, "copying: 1000 offsets left; copied 0 records, 0 kB"},
		{mirror.Stats{Lag: 900, Age: time.Hour, Records: 500, Bytes: 4e6}, "copying: 900 offsets left, about 18s more; copied 500 records, 4 MB, 2 MB/s"},
		{mirror.Stats{Lag: 2000, Age: time.Hour}, "copying: 2000 offsets left and growing; copied 0 records, 0 kB"},
		{mirror.Stats{Lag: 3}, "caught up; copied 0 records, 0 kB"},
		{mirror.Stats{}, ""},
		{mirror.Stats{Waiting: 9, Lag: 8}, "copying: at least 8 offsets left, 9 partitions waiting; copied 0 records, 0 kB"},
		{mirror.Stats{Waiting: 2}, "not caught up, 2 partitions waiting; copied 0 records, 0 kB"},
	} {
		if got := meter.line(time.Unix(int64(2*i), 0), c.Stats); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
