package benchreport

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/bom"
)

const (
	// maxBytes is enough for more than a thousand runs.
	maxBytes = 16 << 20
	// maxFigure is beyond any measurement, and keeps the axes of plots finite.
	maxFigure = 1e15
)

// Read returns the runs in what bench has written with --format json: at least one. Several outputs
// may follow each other. file names the runs where nothing else tells them apart.
func Read(r io.Reader, file string) (runs []Run, err error) {
	text, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, fmt.Errorf("it is larger than %d MiB", maxBytes>>20)
	}
	if text, err = bom.Decode(text); err != nil {
		return nil, err
	}

	for decoder := json.NewDecoder(bytes.NewReader(text)); ; {
		var document struct {
			Run
			Runs
		}
		start := decoder.InputOffset()
		if err := decoder.Decode(&document); err == io.EOF {
			break
		} else if err != nil {
			return nil, explainJSON(err, text, start)
		}
		if document.Runs.Runs == nil {
			runs = append(runs, document.Run)
		}
		runs = append(runs, document.Runs.Runs...)
	}
	if len(runs) == 0 {
		return nil, errors.New("it has no results")
	}
	for i := range runs {
		if err := runs[i].check(); err != nil {
			return nil, fmt.Errorf("result %d %w", i+1, err)
		}
		runs[i].file = file
	}
	return runs, nil
}

// explainJSON words an error about the document that begins at start, without the names of Go.
func explainJSON(err error, text []byte, start int64) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field == "" {
		return fmt.Errorf("it has a JSON %s where a result should be", wrong.Value)
	} else if ok {
		return fmt.Errorf("%s cannot be a JSON %s", goFields.Replace(wrong.Field), wrong.Value)
	}
	if wrong, ok := errors.AsType[*time.ParseError](err); ok {
		return fmt.Errorf("started is %q, want a time such as 2026-03-02T09:00:00Z", wrong.Value)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("it ends within a result")
	}
	var syntax *json.SyntaxError // of Unmarshal, since the offset in a decoder's is not exact
	if errors.As(err, &syntax) && errors.As(json.Unmarshal(text[start:], new(any)), &syntax) {
		return fmt.Errorf("line %d is no JSON: %w", 1+bytes.Count(text[:start+syntax.Offset-1], []byte("\n")), syntax)
	}
	return err
}

// goFields removes the embedded structs from the path of a field.
var goFields = strings.NewReplacer("Runs.", "", "Run.", "", "Result.", "")

func (r Run) check() error {
	if r.Mode == "" || r.Result == nil || r.Seconds <= 0 || r.Latencies == nil || r.Records > 0 && r.RecordsPerSecond == 0 {
		return errors.New("lacks one of mode, seconds, records_per_second and latency_ms")
	}
	figures := []float64{float64(r.Records), r.Seconds, r.RecordsPerSecond, r.BytesPerSecond, r.CompressionRatio}
	for _, p := range r.Latencies {
		figures = append(figures, p.Mean, p.P50, p.P90, p.P99, p.P999, p.Max)
	}
	for _, interval := range r.Timeline {
		figures = append(figures, interval.Seconds, interval.RecordsPerSecond, interval.P50, interval.P99)
	}
	if i := slices.IndexFunc(figures, func(f float64) bool { return f < 0 || f > maxFigure }); i >= 0 {
		return fmt.Errorf("has the figure %g, which no run measures", figures[i])
	}
	return nil
}
