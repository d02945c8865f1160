package rest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/referencetest"
	"github.com/millrace/millrace/server/internal/http/gateway"
)

func TestReferenceOpenAPI(t *testing.T) {
	text, err := json.MarshalIndent(openAPI(), "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	for _, ref := range regexp.MustCompile(`schemas/(\w+)`).FindAllSubmatch(text, -1) {
		if !bytes.Contains(schemas, fmt.Appendf(nil, "\n  %q:", ref[1])) {
			t.Errorf("there is no schema %s", ref[1])
		}
	}
	var file referencetest.Page
	file.Line("%s", text)
	file.Check(t, "../../../../docs/reference/openapi.json")
}

// A status below 500 promises that nothing was written.
func TestOutcomeOfSeveralRecords(t *testing.T) {
	a, b := new(kgo.Record), new(kgo.Record)
	rejected, lost := &gateway.Error{Code: kerr.InvalidTimestamp}, &gateway.Error{Code: kerr.RequestTimedOut, Unknown: true}
	for want, failures := range map[string]map[*kgo.Record]*gateway.Error{
		"400  0 not_written":        {a: rejected, b: rejected},
		"502 partial 1 not_written": {b: rejected},
		"504 unknown 0 unknown":     {a: rejected, b: lost},
		"504 unknown 1 ":            {a: lost},
	} {
		all, p := summarize([]*kgo.Record{a, b}, failures)
		if got := fmt.Sprintf("%d %s %d %s", p.Status, p.Outcome, all.Written, all.Results[1].Outcome); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
