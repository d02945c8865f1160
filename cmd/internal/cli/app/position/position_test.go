package position

import (
	"testing"
	"time"

	"github.com/millrace/millrace/client"
)

func TestRangesBecomeThoseOfTheSDK(t *testing.T) {
	now := time.Unix(7200, 0)
	for text, want := range map[string][2]client.Position{
		":":       {client.Start(), client.End()},
		"+5:-3":   {client.AfterStart(5), client.BeforeEnd(3)},
		"42:@-1h": {client.At(42), client.Time(now.Add(-time.Hour))},
	} {
		if got, err := ParseRange(text, now); err != nil || got.From != want[0] || *got.Until != want[1] {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
}
