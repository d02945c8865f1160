// Package exampletest runs the examples in their tests.
package exampletest

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/examples/internal/example"
	"github.com/millrace/millrace/client/millracetest"
)

// Run runs a story and checks that it prints each text. It returns the cluster and the story's
// directory. It then runs the story again under the same names, which must be refused: the caller's
// checks of the topics so also show that a story leaves alone what it finds.
func Run(t *testing.T, story example.Story, texts ...string) (cluster *millracetest.Cluster, dir string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cluster, dir = millracetest.Start(t), t.TempDir()
	c := cluster.Client(client.WithLogger(slog.New(slog.NewTextHandler(t.Output(), nil))))
	var out strings.Builder
	if err := story(ctx, c, dir, log.New(&out, "", 0)); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, text := range texts {
		if !strings.Contains(out.String(), text) {
			t.Fatalf("it does not print:\n%s\nbut:\n%s", text, &out)
		}
	}
	if err := story(ctx, c, t.TempDir(), log.New(&out, "", 0)); !errors.Is(err, client.ErrTopicExists) {
		t.Fatalf("with topics that exist, the story returned %v", err)
	}
	return cluster, dir
}
