// Package exampletest runs the examples in their tests.
package exampletest

import (
	"context"
	"log"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/examples/internal/example"
	"github.com/millrace/millrace/client/millracetest"
)

// Run runs a story twice against one cluster, and checks that it prints each text both times. It
// returns the cluster and the directory of the second run.
func Run(t *testing.T, story example.Story, texts ...string) (cluster *millracetest.Cluster, dir string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cluster = millracetest.Start(t)
	for run := 1; run <= 2; run++ {
		var out strings.Builder
		dir = t.TempDir()
		c := cluster.Client(client.WithLogger(slog.New(slog.NewTextHandler(t.Output(), nil))))
		if err := story(ctx, c, dir, log.New(&out, "", 0)); err != nil {
			t.Fatalf("run %d: %v\n%s", run, err, &out)
		}
		for _, text := range texts {
			if !strings.Contains(out.String(), text) {
				t.Fatalf("run %d does not print:\n%s\nbut:\n%s", run, text, &out)
			}
		}
	}
	return cluster, dir
}
