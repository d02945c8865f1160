package generate

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/builtin"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg"
	"github.com/millrace/millrace/cmd/internal/connector/postgres"
	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/testing/testbroker"
)

// declareWebhook returns a connector that sends the topic events to an endpoint that accepts all.
func declareWebhook(t *testing.T) []connector.Declared {
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(endpoint.Close)

	dir := t.TempDir()
	file := filepath.Join(dir, "system.yaml")
	text := "connectors: {hook: {type: webhook, topic: events, secret_file: secret, url: '" + endpoint.URL + "'}}"
	must(t, os.WriteFile(file, []byte(text), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "secret"), []byte("whsec_"+strings.Repeat("A", 32)), 0o600))

	system, err := declared.Load(declared.Input{Files: []string{file}, Scope: declared.OnlyConnectors, ConnectorTypes: builtin.Types()})
	must(t, err)
	return system.Connectors
}

// idle has the metrics of a PostgreSQL or Iceberg connector, and needs no database or store.
type idle struct{}

func (idle) Identity() string                              { return "" }
func (idle) Rights() []connector.Right                     { return nil }
func (idle) Check(context.Context, *connector.Env) []error { return nil }

func (idle) Run(ctx context.Context, env *connector.Env) error {
	env.SetGauge(connectorstatus.RetainedBytes, 0)
	env.SetGauge(connectorstatus.TableFiles, 0)
	env.SetGauge(connectorstatus.TableBadRows, 0)
	env.SetGauge(connectorstatus.TableRows, 0)
	<-ctx.Done()
	return nil
}

// scrapeConnector returns the metrics of a connector of each type, once they know all their figures.
func scrapeConnector(t *testing.T) string {
	broker := testbroker.Start(t, map[string]string{"offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "0"})
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker.KafkaAddr()), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(10*time.Millisecond))
	must(t, err)
	defer producer.Close()
	must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "events"}).FirstErr())

	cluster := connector.Cluster{
		Open: func(ctx context.Context, options ...client.Option) (*client.Client, error) {
			return client.Open(ctx, []string{broker.KafkaAddr()}, options...)
		},
		Registry: func(*client.Client) schemaclient.Client { return nil }, // the record has no schema
	}
	session, err := cluster.Connect(t.Context())
	must(t, err)
	defer session.Close()

	capture := connector.Declared{Name: "shop", Type: postgres.Type(), Connector: idle{}}
	table := connector.Declared{Name: "lake", Type: iceberg.Type(), Connector: idle{}}
	runner := connector.NewRunner(session, append(declareWebhook(t), capture, table), "test", slog.New(slog.DiscardHandler))
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = runner.Run(ctx) }) // only a late stop is an error

	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		response := httptest.NewRecorder()
		runner.Handler().ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
		page := response.Body.String()
		if strings.Contains(page, "lag_seconds{") && strings.Contains(page, connectorstatus.RetainedBytes) && strings.Contains(page, connectorstatus.TableRows) {
			return page
		}
	}
	t.Fatal("the connectors export no lag, no retained bytes, or no rows")
	return ""
}
