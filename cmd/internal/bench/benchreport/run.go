package benchreport

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/cmd/internal/bench"
)

// Run is the JSON of one measurement. Scripts read it: fields may be added, never renamed.
type Run struct {
	Mode     string `json:"mode"`
	Complete bool   `json:"complete"` // not cut short by a signal or an error
	// Load is the name under which bench run knows it; Label is the user's name for the cluster.
	Load  string `json:"load,omitempty"`
	Label string `json:"label,omitempty"`
	// Command repeats the run. It has neither addresses nor credentials.
	Command   string    `json:"command,omitempty"`
	Started   time.Time `json:"started,omitzero"`
	Setup     Setup     `json:"setup,omitzero"`
	Topic     Topic     `json:"topic"`
	Clients   int       `json:"clients"`
	Consumers int       `json:"consumers,omitempty"` // of e2e
	Rate      int64     `json:"rate"`                // that was asked for
	Written   *Written  `json:"written,omitempty"`   // absent where others wrote the records
	*bench.Result

	file string // that it was read from
}

// Runs is the JSON of several measurements.
type Runs struct {
	Runs []Run `json:"runs"`
}

// Setup is what measured, and what was measured. What the cluster did not tell is empty.
type Setup struct {
	// Program is the version of the program that made the load, and Cores are those of its machine.
	Program string `json:"program"`
	Cores   int    `json:"cores"`
	// Software is Millrace with its version, or else the version of Kafka whose APIs a broker has.
	Software string `json:"software"`
	Brokers  int    `json:"brokers"`
}

// Topic is the topic of a run.
type Topic struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Internal   bool   `json:"internal"`
}

// Written says how the records were produced.
type Written struct {
	Corpus      string  `json:"corpus"`
	Size        int64   `json:"size"` // 0: whole events
	Compression string  `json:"compression"`
	Acks        string  `json:"acks"`
	BatchSize   int64   `json:"batch_size"`
	LingerMS    float64 `json:"linger_ms"`
	Partitioner string  `json:"partitioner,omitempty"`
	InFlight    int     `json:"in_flight,omitempty"`
}

// FullSpeed reports whether records queued in the client, which then is most of their latency.
func (r Run) FullSpeed() bool {
	return r.Rate == 0 && (r.Mode == "produce" || r.Mode == "e2e") && (r.Written == nil || r.Written.InFlight != 1)
}

// Caveat is what must be known before the run's figures are compared, or nothing.
func (r Run) Caveat() string {
	var caveats []string
	if !r.Complete {
		caveats = append(caveats, "it was cut short")
	}
	// The wait for the last records lowers the rate of a short run, too.
	if r.Unsent > 0 || r.Rate > 0 && r.Seconds > 1+1.1*float64(r.Records)/float64(r.Rate) {
		caveats = append(caveats, fmt.Sprintf("%s records/s were asked for and not reached", number(float64(r.Rate))))
	}
	if len(r.Latencies) == 0 {
		caveats = append(caveats, "no latency was measured behind its warm-up")
	}
	return strings.Join(caveats, "; ")
}

// Settings describes the load. Runs that differ in it do not compare two clusters.
func (r Run) Settings() string {
	text := fmt.Sprintf("partitions %d, replicas %d, clients %d", r.Topic.Partitions, r.Topic.Replicas, r.Clients)
	if r.Consumers > 1 {
		text += fmt.Sprintf(", consumers %d", r.Consumers)
	}
	if r.Rate > 0 {
		text += fmt.Sprintf(", rate %d", r.Rate)
	}
	w := r.Written
	if w == nil {
		return text
	}
	size := fmt.Sprint(w.Size)
	if w.Size == 0 {
		size = "whole"
	}
	text += fmt.Sprintf(", corpus %s, size %s, compression %s, acks %s, batch size %d, linger %g ms",
		w.Corpus, size, w.Compression, w.Acks, w.BatchSize, w.LingerMS)
	if w.Partitioner == "round-robin" {
		text += ", round-robin"
	}
	if w.InFlight > 0 {
		text += fmt.Sprintf(", in flight %d", w.InFlight)
	}
	return text
}
