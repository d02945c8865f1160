package interop

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/localcluster"
)

// inflates holds the list in server/internal/api/fetch/inflate.go against the real client: what it calls
// itself, in which form it is sent a topic with all codecs, and what it can decode.
func inflates(t *testing.T, shared *stage, c client) string {
	s, wire := tapped(t, localcluster.Config{Binary: shared.binary})
	fill := func(topic string) (all []record) {
		for _, in := range slices.Backward(codecs) { // zstd first, and last by the broker's doing
			all = append(all, s.write(t, topic, in, corpus(len(all), wave/2))...)
		}
		return all
	}
	auto, never := fill(s.create(t, "auto")), fill(s.create(t, "never", "millrace.fetch.inflate=never"))

	seen := map[string]bool{}
	for _, batch := range wire.during(t, s, func() { c.consume(t, s, "offset", "auto", 0, auto) }) {
		if seen[batch.codec().name] = true; batch.software != c.software {
			t.Fatalf("it calls itself %q, want %q", batch.software, c.software)
		}
	}
	form, want := "inflated", []string{"none"}
	if c.getsStored {
		form, want = "stored", []string{"gzip", "lz4", "snappy", "zstd"}
	}
	if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, want) {
		t.Errorf("it was sent %v, want %v", got, want)
	}

	// Without the broker's help.
	if c.complaint == "" {
		c.consume(t, s, "offset", "never", 0, never)
	} else {
		d := c.start(t, "offset", s.brokers, "never", 0)
		eventually(t, func() error {
			if !strings.Contains(d.said(), c.complaint) {
				return fmt.Errorf("it does not say %q", c.complaint)
			}
			return nil
		})
		form += ", needed"
	}
	return cmp.Or(c.software, "(no name)") + ": " + form
}
