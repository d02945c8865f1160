package apply

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/system/live"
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
	registry, err := a.OtherRegistry(o.registry)
	if err != nil {
		return nil, err
	}

	login, err := a.Credentials()
	if err != nil {
		return nil, err
	}
	cluster := &live.Cluster{Registry: registry, Caller: login.User, Timeout: a.Timeout}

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
