//go:build tablebench

package tablebench

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"
)

func printRatio(what string, ours, other float64) {
	fmt.Printf("  %-52s %12.1f %12.1f   ratio %.2f\n", what, ours, other, ours/other)
}

// TestRate prints the median of three runs. The goals are ratios of 0.5 for Avro and 0.35 for JSON.
func TestRate(t *testing.T) {
	t.Run("Avro", func(t *testing.T) { compareRates(newBacklog(t, avroOrders, scaled(180e6))) })
	t.Run("JSON", func(t *testing.T) { compareRates(newBacklog(t, jsonOrders, scaled(380e6))) })
}

func compareRates(b *backlog) {
	var connectorRuns, consumeRuns []usage
	for range 3 {
		consumeRuns = append(consumeRuns, b.consume())
		connectorRuns = append(connectorRuns, b.writeTable())
	}
	connector, consume := median(connectorRuns), median(consumeRuns)

	rate := func(took time.Duration) float64 { return float64(b.records) / took.Seconds() }
	fmt.Printf("  %d records, the connector beside consume\n", b.records)
	printRatio("records a second", rate(connector.elapsed), rate(consume.elapsed))
	printRatio("records a second of processor time", rate(connector.processor), rate(consume.processor))
	printPeaks(connector, consume)
}

func median(runs []usage) usage {
	slices.SortFunc(runs, func(a, b usage) int { return cmp.Compare(a.elapsed, b.elapsed) })
	return runs[len(runs)/2]
}

func printPeaks(connector, consume usage) {
	fmt.Printf("  %-52s %12.0f %12.0f   difference %.0f\n", "peak MiB", connector.peakMiB, consume.peakMiB, connector.peakMiB-consume.peakMiB)
}

// TestMemory prints peaks of resident memory. The goal is a difference of at most 256 MiB.
func TestMemory(t *testing.T) {
	for _, test := range []struct {
		name     string
		workload workload
		bytes    int
	}{
		{"short backlog", texts(500, 500), 1e9},
		{"long backlog", texts(500, 500), 10e9},
		{"990 fields", wide(990), 500e6},
		{"rows of 1 MB", texts(990_000, 0), 500e6},
		{"rows that compress 1000 to 1", texts(100, 100_000), 1e9},
		// Each commit has two files of the largest class that is merged.
		{"large merges", texts(1000, 0).overDays(2), 1e9},
		{"100 days", texts(1000, 0).overDays(100), 500e6},
	} {
		t.Run(test.name, func(t *testing.T) {
			size := scaled(test.bytes)
			b := newBacklog(t, test.workload, size)
			consume := b.consume()
			connector := b.writeTable()

			fmt.Printf("  %.2f GB in %.1f s, the connector beside consume\n", float64(size)/1e9, connector.elapsed.Seconds())
			printPeaks(connector, consume)
		})
	}
}
