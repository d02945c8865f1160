package follow

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/captured"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
)

func TestRecordsOfANewCaptureAreNotReadWithTheOldColumns(t *testing.T) {
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	cluster := millracetest.Start(t).Client()
	env := &connector.Env{Log: slog.New(slog.DiscardHandler)}
	f := New(Options{Captured: captured.Ref{Connector: "shop", Table: "public.items"}, Cluster: cluster, Env: env})

	positions := client.TopicSpec{Name: f.positionTopic(), Partitions: 1}
	check(cluster.Admin().Create(ctx, positions))
	const description = `{"description": {"columns": [{"name": "id", "kind": "long"}]}}`
	check(cluster.Produce(ctx, &client.Record{Topic: positions.Name, Key: []byte(captured.TablePrefix + "public.items"), Value: []byte(description)}))

	// Read is stopped, since it would notice the deletion after a while.
	reading, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- f.Read(reading) }()
	check(f.readToEnd(ctx))
	stop()
	<-ended

	update := source.Update{Pages: []source.Page{{Records: []*kgo.Record{{Timestamp: time.Now()}}}}}
	check(f.Prepare(ctx, update))

	check(cluster.Admin().Delete(ctx, positions.Name))
	check(cluster.Admin().Create(ctx, positions))
	if err := f.Prepare(ctx, update); err == nil || !strings.Contains(err.Error(), "not known yet") {
		t.Errorf("with a new position topic: %v", err)
	}
}

func TestAMissingPositionTopicIsNamedInWords(t *testing.T) {
	cluster := millracetest.Start(t).Client()
	f := New(Options{Captured: captured.Ref{Connector: "shop", Table: "public.items"}, Cluster: cluster})

	err := f.readToEnd(t.Context())
	if err == nil || err.Error() != f.waiting().Error() {
		t.Errorf("got %v, want %v", err, f.waiting())
	}
}
