package bench

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/cmd/internal/bench"
	"github.com/millrace/millrace/cmd/internal/bench/benchreport"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// writeBenchRun shows one run with all its latencies.
func writeBenchRun(w io.Writer, out benchreport.Run) {
	fmt.Fprintf(w, "TOPIC        %s: %s, %s\n", out.Topic.Name, app.Count(out.Topic.Partitions, "partition"), app.Count(out.Topic.Replicas, "replica"))
	fmt.Fprintf(w, "LOAD         %s, %s", out.Mode, app.Count(out.Clients, "client"))
	if out.Consumers > 1 {
		fmt.Fprintf(w, ", %d consumers", out.Consumers)
	}
	if r := out.Written; r != nil {
		fmt.Fprintf(w, ", corpus %s, compression %s, acks %s", r.Corpus, r.Compression, r.Acks)
		if r.Partitioner == roundRobin {
			fmt.Fprint(w, ", "+roundRobin)
		}
		if r.InFlight > 0 {
			fmt.Fprintf(w, ", %d in flight", r.InFlight)
		}
	}
	fmt.Fprintf(w, "\nRECORDS      %d of %s in %.2f s\n", out.Records, app.Count(out.Bytes/max(out.Records, 1), "byte"), out.Seconds)
	fmt.Fprintf(w, "RATE         %.0f records/s, %.2f MB/s\n", out.RecordsPerSecond, out.BytesPerSecond/1e6)
	if out.Transactions > 0 {
		fmt.Fprintf(w, "TRANSACTIONS %d, %.1f a second\n", out.Transactions, float64(out.Transactions)/out.Seconds)
	}
	fmt.Fprintf(w, "COMPRESSION  %.2f to 1 on the wire\n\n", out.CompressionRatio)
	t := app.NewTable("LATENCY-MS", ">MEAN", ">P50", ">P90", ">P99", ">P99.9", ">MAX")
	for _, name := range bench.LatencyNames {
		if p, measured := out.Latencies[name]; measured {
			row := []any{name}
			for _, ms := range []float64{p.Mean, p.P50, p.P90, p.P99, p.P999, p.Max} {
				row = append(row, fmt.Sprintf("%.2f", ms))
			}
			t.Add(row...)
		}
	}
	t.Write(w)
	switch {
	case len(out.Latencies) == 0:
		fmt.Fprintln(w, "\nThe run ended before anything was measured behind its warm-up.")
	case out.Unsent > 0:
		fmt.Fprintf(w, "\n--rate %d was not reached: %s never sent.\nWhat was not sent counts with the time that it had waited.\n",
			out.Rate, app.Count(out.Unsent, "record")+app.Plural(out.Unsent, " was", " were"))
	case out.FullSpeed():
		fmt.Fprintln(w, "\nAt full speed latency is mostly the wait in the client's buffer:\nmeasure it with --rate.")
	}
	if !out.Complete {
		fmt.Fprintf(w, "\nCut short, with %s under way and not counted.\n", app.Count(int(out.Unfinished), "record"))
	}
}

// writeBenchTable shows each run in a row.
func writeBenchTable(w io.Writer, groups []benchreport.Group) {
	t := app.NewTable("LOAD", ">RECORDS/S", ">MB/S", "LATENCY", ">P50-MS", ">P99-MS", "RUN")
	var corpora, notes []string
	fullSpeed := false
	for _, g := range groups {
		for _, r := range g.Runs {
			name, p := r.MainLatency()
			p50, p99 := fmt.Sprintf("%.2f", p.P50), fmt.Sprintf("%.2f", p.P99)
			if name == "" {
				p50, p99 = "", ""
			} else if r.FullSpeed() {
				name, fullSpeed = name+"*", true
			}
			t.Add(g.Load, fmt.Sprintf("%.0f", r.RecordsPerSecond), fmt.Sprintf("%.2f", r.BytesPerSecond/1e6), name, p50, p99, r.Name)
			if r.Written != nil && !slices.Contains(corpora, r.Written.Corpus) {
				corpora = append(corpora, r.Written.Corpus)
			}
		}
		notes = append(notes, g.Notes()...)
	}
	t.Write(w)
	if fullSpeed {
		notes = slices.Insert(notes, 0, "* At full speed, latency is mostly the wait in the client's buffer.")
	}
	if len(corpora) > 0 {
		notes = slices.Insert(notes, 0, "Corpus: "+strings.Join(corpora, ", ")+".")
	}
	if len(notes) > 0 {
		fmt.Fprintln(w)
	}
	for _, note := range notes {
		fmt.Fprintln(w, app.Escape(note))
	}
}

// progress tells people the rates of the last second.
func (o *benchOptions) progress(what string) func(bench.Result) {
	if o.app.Format != "text" {
		return nil
	}
	var last bench.Result
	return func(now bench.Result) {
		seconds := now.Seconds - last.Seconds
		line := fmt.Sprintf("%s: %3.0f s %9.0f records/s %8.2f MB/s", what, now.Seconds, float64(now.Records-last.Records)/seconds, float64(now.Bytes-last.Bytes)/seconds/1e6)
		if name, p := now.MainLatency(); name != "" {
			line += fmt.Sprintf("   %s p99 so far %.2f ms", name, p.P99)
		}
		fmt.Fprintln(o.app.Err, line)
		last = now
	}
}
