package cluster

import (
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

type clusterBrokersOptions struct{ app *app.App }

// BrokersOutput is the JSON of cluster brokers.
type BrokersOutput struct {
	Brokers []BrokerLoadOutput `json:"brokers"`
}

// BrokerLoadOutput is a broker in the JSON of cluster brokers.
type BrokerLoadOutput struct {
	brokerOutput
	Up        bool `json:"up"`
	Drained   bool `json:"drained"`
	Leaders   int  `json:"leaders"`   // partitions it leads now
	Preferred int  `json:"preferred"` // partitions of which it is the preferred leader
	Replicas  int  `json:"replicas"`
}

func newClusterBrokersCmd(a *app.App) *cobra.Command {
	o := clusterBrokersOptions{app: a}
	return &cobra.Command{
		Use:   "brokers",
		Short: "Show the brokers, whether they are up, and what each leads and holds",
		Example: `  millrace cluster brokers
  millrace cluster brokers --format json`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.Request(cmd.Context(), o.run) },
	}
}

func (o *clusterBrokersOptions) run(ctx context.Context, c *client.Client) error {
	partitions, err := app.Service(c).Partitions(ctx)
	if err != nil {
		return app.ExplainAdmin(ctx, c, err)
	}
	brokers, err := app.Service(c).Brokers(ctx)
	if err != nil {
		return app.ExplainAdmin(ctx, c, err)
	}
	out := BrokersOutput{Brokers: []BrokerLoadOutput{}}
	for _, b := range brokers {
		load := BrokerLoadOutput{brokerOutput: brokerOutput{b.ID, b.Address, b.Rack}, Up: b.Up, Drained: b.Drained}
		for _, p := range partitions {
			if p.Leader == b.ID {
				load.Leaders++
			}
			if p.Preferred == b.ID {
				load.Preferred++
			}
			if slices.Contains(p.Replicas, b.ID) {
				load.Replicas++
			}
		}
		out.Brokers = append(out.Brokers, load)
	}
	return o.app.Print(out, func(w io.Writer) {
		t := app.NewTable(">NODE", "KAFKA", "RACK", "STATE", ">LEADERS", ">PREFERRED", ">REPLICAS")
		for _, b := range out.Brokers {
			state := "up"
			if !b.Up {
				state = "down"
			}
			if b.Drained {
				state += ",drained"
			}
			t.Add(b.Node, b.Kafka, b.Rack, state, b.Leaders, b.Preferred, b.Replicas)
		}
		t.Write(w)
	})
}
