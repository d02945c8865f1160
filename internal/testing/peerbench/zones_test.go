package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestBadNetworkFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-rtt 10":         "is not like 10ms",
		"-rtt near:10ms":  "is not like 10ms",
		"-rtt -2ms":       "not between 0 and 1s",
		"-rtt 10s":        "not between 0 and 1s",
		"-rtt 10ms,0.01s": "named twice",
		"-loads steady":   "needs -rtt",
		"-seconds -1":     "above 0",

		"-rtt far:40ms -systems jetstream": "cannot keep JetStream's leaders",
	} {
		contains(t, fmt.Sprint(run(strings.Fields(args))), want)
	}
}

func TestZonesTakeTheirNamesFromShapes(t *testing.T) {
	suites, err := chooseLoads(withZones(allSuites(nil, nil)), []string{"one", "crowd"})
	check(t, err)

	var chosen []string
	for _, s := range suites {
		for _, l := range s.loads {
			chosen = append(chosen, s.name+"/"+l.name)
		}
	}
	equal(t, strings.Join(chosen, " "), "zones/one shapes/crowd")
}

func TestSecondsSetOnlyLoadsWithARate(t *testing.T) {
	equal(t, step{Records: 4000, Rate: 500}.lasting(3).Records, 1500)
	equal(t, step{Records: 4000, Rate: 500}.lasting(0).Records, 4000)
	equal(t, step{Records: 200}.lasting(3).Records, 200)
}

func TestZonesTables(t *testing.T) {
	var rs results
	add := func(system, network, load, mode string, p50, p99 float64) {
		o := origin{System: system, Title: system, Scale: 1}
		check(t, rs.admit(o))
		f := figures{"ack_p50_ms": p50, "ack_p99_ms": p99}
		rs.lines = append(rs.lines, result{origin: o, Network: network, Load: load, Mode: mode, Figures: f})
	}
	add("before", "", "one", produce, 1, 2)
	add("before", "10ms", "one", produce, 12, 20)
	add("before", "10ms", "steady", e2e, 18, 40)
	add("before", "10ms", "crowd", e2e, 70, 80)
	add("before", "far:40ms", "steady", e2e, 3, 4)
	add("after", "10ms", "one", produce, 15, 20)
	add("after", "10ms", "steady", e2e, 18, 30)
	text := rs.markdown("")

	// Loopback keeps its own table.
	contains(t, text, "| `one`: 1 record at a time | 1.0 / 2.0 |\n\n")

	// A ratio is to `one` of the same system and network.
	contains(t, text, "| 10ms, `steady` | 18 / 40 | 18 / 30 |\n")
	contains(t, text, "| 10ms, `steady` | 1.50 / 2.00 | 1.20 / 1.50 |\n")
	contains(t, text, "| far:40ms, `steady` | - / - | not run |\n")

	// Other loads get their usual tables, for each network.
	contains(t, text, "## How soon is a record acknowledged? (`-rtt 10ms`)")
	contains(t, text, "| `crowd`: 100 producers, 2,000 records/s | 70 / 80 |\n")
}
