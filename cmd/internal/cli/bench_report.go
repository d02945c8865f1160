package cli

import (
	"fmt"
	"io"

	"github.com/millrace/millrace/cmd/internal/bench"
)

// benchOutput is the JSON of bench.
type benchOutput struct {
	Mode     string        `json:"mode"`
	Complete bool          `json:"complete"` // not cut short by a signal or an error
	Topic    topicOutput   `json:"topic"`
	Clients  int           `json:"clients"`
	Rate     int64         `json:"rate"`              // that was asked for
	Written  *benchWritten `json:"written,omitempty"` // absent where others wrote the records
	*bench.Result
}

type benchWritten struct {
	Corpus      string  `json:"corpus"`
	Size        int64   `json:"size"` // 0: whole events
	Compression string  `json:"compression"`
	Acks        string  `json:"acks"`
	BatchSize   int64   `json:"batch_size"`
	LingerMS    float64 `json:"linger_ms"`
}

func (out benchOutput) write(w io.Writer) {
	fmt.Fprintf(w, "TOPIC        %s: %s, %s\n", out.Topic.Name, count(out.Topic.Partitions, "partition"), count(out.Topic.Replicas, "replica"))
	fmt.Fprintf(w, "LOAD         %s, %s", out.Mode, count(out.Clients, "client"))
	if r := out.Written; r != nil {
		fmt.Fprintf(w, ", corpus %s, compression %s, acks %s", r.Corpus, r.Compression, r.Acks)
	}
	fmt.Fprintf(w, "\nRECORDS      %d of %s in %.2f s\n", out.Records, count(out.Bytes/max(out.Records, 1), "byte"), out.Seconds)
	fmt.Fprintf(w, "RATE         %.0f records/s, %.2f MB/s\n", out.RecordsPerSecond, out.BytesPerSecond/1e6)
	if out.Transactions > 0 {
		fmt.Fprintf(w, "TRANSACTIONS %d, %.1f a second\n", out.Transactions, float64(out.Transactions)/out.Seconds)
	}
	fmt.Fprintf(w, "COMPRESSION  %.2f to 1 on the wire\n\n", out.CompressionRatio)
	t := newTable("LATENCY-MS", ">MEAN", ">P50", ">P90", ">P99", ">P99.9", ">MAX")
	for _, name := range bench.LatencyNames {
		if p, measured := out.Latencies[name]; measured {
			row := []any{name}
			for _, ms := range []float64{p.Mean, p.P50, p.P90, p.P99, p.P999, p.Max} {
				row = append(row, fmt.Sprintf("%.2f", ms))
			}
			t.add(row...)
		}
	}
	t.write(w)
	switch {
	case len(out.Latencies) == 0:
		fmt.Fprintln(w, "\nThe run ended before anything was measured behind its warm-up.")
	case out.Unsent > 0:
		fmt.Fprintf(w, "\n--rate %d was not reached: %s never sent.\nWhat was not sent counts with the time that it had waited.\n",
			out.Rate, count(out.Unsent, "record")+plural(out.Unsent, " was", " were"))
	case out.Rate == 0 && (out.Mode == "produce" || out.Mode == "e2e"):
		fmt.Fprintln(w, "\nAt full speed latency is mostly the wait in the client's buffer:\nmeasure it with --rate.")
	}
	if !out.Complete {
		fmt.Fprintf(w, "\nCut short, with %s under way and not counted.\n", count(int(out.Unfinished), "record"))
	}
}

// progress tells people the rates of the last second.
func (o *benchOptions) progress(what string) func(bench.Result) {
	if o.app.format != "text" {
		return nil
	}
	var last bench.Result
	return func(now bench.Result) {
		seconds := now.Seconds - last.Seconds
		line := fmt.Sprintf("%s: %3.0f s %9.0f records/s %8.2f MB/s", what, now.Seconds, float64(now.Records-last.Records)/seconds, float64(now.Bytes-last.Bytes)/seconds/1e6)
		for _, name := range bench.LatencyNames {
			if p, measured := now.Latencies[name]; measured {
				line += fmt.Sprintf("   %s p99 so far %.2f ms", name, p.P99)
				break
			}
		}
		fmt.Fprintln(o.app.Err, line)
		last = now
	}
}
