package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const zonesHelp = `  zones    These need -rtt, and are its default. They take the names one and light from shapes.
           one     200 records, of which the producer waits for each, 1 partition
           steady  10 producers, 500 records/s in all, 1 partition
           light   20 producers, 400 records/s in all, 12 partitions
           spread  20 producers, 1,000 records/s in all, 200 partitions
           bulk    100,000 records as fast as they go, 1 partition
`

// zonesLoads returns the loads for a delay between brokers. They are light, because the proxy shares
// the processors with the brokers.
func zonesLoads() []load {
	return []load{
		newLoad("one", step{Mode: produce, Records: 200, Inflight: 1, Partitions: 1}),
		newLoad("steady", step{Mode: e2e, Records: 4000, Rate: 500, Producers: 10, Partitions: 1}),
		newLoad("light", step{Mode: e2e, Records: 3200, Rate: 400, Producers: 20, Partitions: 12}),
		newLoad("spread", step{Mode: e2e, Records: 8000, Rate: 1000, Producers: 20, Partitions: 200}),
		newLoad("bulk", step{Mode: produce, Records: 100_000, Partitions: 1}),
	}
}

func isZonesLoad(name string) bool {
	return slices.ContainsFunc(zonesLoads(), func(l load) bool { return l.name == name })
}

// withZones returns the suites of a run with -rtt.
func withZones(suites []suite) []suite {
	zones := suite{name: "zones", loads: zonesLoads()}
	for i, s := range suites {
		if s.name == "shapes" {
			zones.warmUp = s.warmUp
			suites[i].loads = slices.DeleteFunc(s.loads, func(l load) bool { return isZonesLoad(l.name) })
		}
	}
	return append([]suite{zones}, suites...)
}

// writeNetworks writes the tables of the runs with -rtt: those of the suite zones, with rows for
// each network, and then the usual tables for any other loads.
func (rs results) writeNetworks(b *strings.Builder, against string) {
	zones := rs.zones()
	for _, t := range zonesTables(rs.networks()) {
		zones.writeTable(b, t, against)
	}

	for _, name := range rs.networks() {
		others := rs.filter(func(r result) bool { return r.Network == name && !isZonesLoad(r.Load) })
		for _, t := range others.tables() {
			t.question += fmt.Sprintf(" (`-rtt %s`)", name)
			t.note = strings.TrimPrefix(t.note, plotLink) // the plot shows loopback
			others.writeTable(b, t, against)
		}
	}
}

// networks returns the names of the networks, in the order in which they were measured.
func (rs results) networks() []string {
	var names []string
	for _, r := range rs.lines {
		if r.Network != "" && !slices.Contains(names, r.Network) {
			names = append(names, r.Network)
		}
	}
	return names
}

// zones returns the results of that suite, with the network in the name of each load, and with the
// ratios of its latencies to the medians of `one` for the same system and network.
func (rs results) zones() results {
	zones := rs.filter(func(r result) bool { return r.Network != "" && isZonesLoad(r.Load) })
	for i, r := range zones.lines {
		zones.lines[i].Load = loadOn(r.Network, r.Load)
	}

	for i, r := range zones.lines {
		withRatios := figures{}
		maps.Copy(withRatios, r.Figures)
		for _, quantile := range []string{"ack_p50", "ack_p99"} {
			one := zones.summarize(r.System, loadOn(r.Network, "one"), produce, quantile+"_ms")
			if one.median > 0 {
				withRatios[quantile+ratioSuffix] = r.Figures[quantile+"_ms"] / one.median
			}
		}
		zones.lines[i].Figures = withRatios
	}
	return zones
}

func loadOn(network, load string) string { return network + " " + load }

func zonesTables(networks []string) []table {
	rows := func(figures string, names ...string) []row {
		var rows []row
		for _, network := range networks {
			for _, l := range zonesLoads() {
				if slices.Contains(names, l.name) {
					label := fmt.Sprintf("%s, `%s`", network, l.name)
					rows = append(rows, row{label, loadOn(network, l.name), l.steps[0].Mode, figures})
				}
			}
		}
		return rows
	}

	return []table{
		{
			"How soon is a record acknowledged between zones?",
			"Milliseconds, p50 / p99, by the round trip between brokers. A client of JetStream talks to one server,\n" +
				"and waits for a second round trip where that is not the leader.",
			rows("ack_p50_ms ack_p99_ms", "one", "steady", "light", "spread"),
		},
		{
			"How much longer than a lone write is that?",
			"p50 / p99, each divided by that of `one` at the same round trip.",
			rows("ack_p50_ratio ack_p99_ratio", "steady", "light", "spread"),
		},
		{
			"How fast is one partition between zones?",
			"MB/s before compression.",
			rows("mb_per_s", "bulk"),
		},
		{
			"What do writes between zones cost?",
			"CPU seconds of the three brokers for the whole load, with a far one's catch-up / cores in use during the load.",
			rows("broker_cpu_s broker_cores", "one", "steady", "light", "spread", "bulk"),
		},
		{
			"How exact is the delay?",
			"Milliseconds that the proxy was late in each direction, on average / its CPU seconds.",
			rows("delay_late_ms delay_cpu_s", "one", "steady", "light", "spread", "bulk"),
		},
	}
}
