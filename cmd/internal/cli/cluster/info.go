package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
)

type clusterInfoOptions struct{ app *app.App }

// InfoOutput is the JSON of cluster info.
type InfoOutput struct {
	ClusterID  string         `json:"cluster_id"`
	Controller int32          `json:"controller"`
	Brokers    []brokerOutput `json:"brokers"`
}

type brokerOutput struct {
	Node  int32  `json:"node"`
	Kafka string `json:"kafka"`
	Rack  string `json:"rack"`
}

func newClusterInfoCmd(a *app.App) *cobra.Command {
	o := clusterInfoOptions{app: a}
	return &cobra.Command{
		Use:   "info",
		Short: "Show the cluster's id and its brokers",
		Example: `  millrace cluster info
  millrace cluster info -b 10.0.0.1:9092 --format json`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.Request(cmd.Context(), o.run) },
	}
}

func (o *clusterInfoOptions) run(ctx context.Context, c *client.Client) error {
	d, err := probe.DescribeCluster(ctx, c)
	if err != nil {
		return err
	}
	out := InfoOutput{ClusterID: d.ClusterID, Controller: d.ControllerID, Brokers: []brokerOutput{}}
	for _, b := range d.Brokers {
		out.Brokers = append(out.Brokers, toBroker(b))
	}
	slices.SortFunc(out.Brokers, func(a, b brokerOutput) int { return int(a.Node - b.Node) })
	return o.app.Print(out, func(w io.Writer) {
		fmt.Fprintf(w, "CLUSTER     %s\nCONTROLLER  %d\n\n", out.ClusterID, out.Controller)
		t := app.NewTable(">NODE", "KAFKA", "RACK")
		for _, b := range out.Brokers {
			t.Add(b.Node, b.Kafka, b.Rack)
		}
		t.Write(w)
	})
}

func toBroker(b kmsg.DescribeClusterResponseBroker) brokerOutput {
	out := brokerOutput{Node: b.NodeID, Kafka: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))}
	if b.Rack != nil {
		out.Rack = *b.Rack
	}
	return out
}
