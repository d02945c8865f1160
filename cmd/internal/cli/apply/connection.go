package apply

import (
	"context"
	"net/http"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/system/live"
	"github.com/millrace/millrace/internal/ops/schemaclient"
)

// connection says where the cluster and its schemas are.
type connection struct {
	app      *app.App
	registry string
}

func (o *connection) addFlags(c *cobra.Command) {
	c.Flags().StringVar(&o.registry, "registry", "", "the `URL` of the schema registry of a Kafka cluster")
}

// open connects. The caller closes the client.
func (o *connection) open(ctx context.Context) (*live.Cluster, error) {
	a := o.app
	cluster := &live.Cluster{Timeout: a.Timeout}

	if o.registry != "" {
		base, err := schemaclient.ParseURL(o.registry)
		if err != nil {
			return nil, app.Usagef("--registry: %v", err)
		}
		cluster.Registry = schemaclient.OverHTTP(http.DefaultClient, base).Within(a.Timeout)
	}

	login, err := a.Credentials()
	if err != nil {
		return nil, err
	}
	cluster.Caller = login.User

	limited, done := a.Limit(ctx)
	defer done()
	cluster.Client, err = a.Open(limited, client.WithKgo(kgo.RetryBackoffFn(app.QuestionPause)))
	if err != nil {
		return nil, err
	}

	if cluster.Registry == nil {
		cluster.Registry = a.Registry(cluster.Client)
	}
	return cluster, nil
}
