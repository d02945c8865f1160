package connector

import (
	"log/slog"
	"reflect"
	"testing"
)

func TestShowKeepsTheLastLinesOfATitle(t *testing.T) {
	env := NewEnv(Declared{Name: "a"}, Cluster{}, slog.New(slog.DiscardHandler))
	env.Show("columns", []string{"old"})
	env.Show("columns", []string{"id long", "https://example.com/token"})

	want := []Detail{{Title: "columns", Lines: []string{"id long", hidden}}}
	if got := env.Details(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOnlyAPlainBucketIsShown(t *testing.T) {
	var redactor Redactor
	for text, want := range map[string]string{
		"write s3://lake/a/day=1/x: 503": "write s3://lake/a/day=1/x: 503",
		"azure://acme/lake/a":            "azure://acme/lake/a",
		"gs://lake/a":                    "gs://lake/a",
		"abfss://lake@acme.dfs.test/a":   "abfss://lake@acme.dfs.test/a",
		"abfss://id:key@acme/a":          hidden,
		"azure://acme/lake?sig=key":      hidden,
		"s3://id:key@lake/a":             hidden,
		"s3://lake/a?secret=key":         hidden,
		"s3://lake/a&secret=key":         hidden,
		"s3://lake,https://host/token":   hidden,
	} {
		if got := redactor.Text(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
