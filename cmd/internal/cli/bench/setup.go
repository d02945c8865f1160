package bench

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/bench/benchreport"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops"
)

// benchSetup says what measures, and asks what is measured. Beside an error it has the first.
func benchSetup(ctx context.Context, a *app.App, c *client.Client) (benchreport.Setup, error) {
	setup := benchreport.Setup{Program: a.VersionLine(), Cores: runtime.NumCPU()}
	brokers, err := ops.BrokerIDs(ctx, c.Kgo())
	if err != nil {
		return setup, fmt.Errorf("list the brokers: %w", client.Typed(err))
	}

	setup.Brokers = len(brokers)
	setup.Software = brokerSoftware(ctx, c)
	return setup, nil
}

// brokerSoftware is empty if no broker tells. Kafka's protocol has no field for it, so of other
// brokers than Millrace it is the release of Kafka that has their APIs.
func brokerSoftware(ctx context.Context, c *client.Client) string {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "millrace", "bench" // required
	apis, err := request.RequestWith(ctx, c.Kgo())
	if err != nil || apis.ErrorCode != 0 {
		return ""
	}
	if !ops.IsMillrace(apis) {
		return "Kafka protocol " + kversion.FromApiVersionsResponse(apis).VersionGuess()
	}
	reports, _ := probe.AskEach(ctx, c) // a user who may not describe the cluster can still measure it
	var versions []string
	for _, report := range reports {
		if report != nil {
			versions = append(versions, report.Version)
		}
	}
	slices.Sort(versions)
	return strings.TrimSpace("Millrace " + strings.Join(slices.Compact(versions), " and "))
}

// commandLine repeats the run, also where the environment or a file has set its flags. It leaves
// out the global flags, which have addresses and credentials, and a topic that the run creates.
func (o *benchOptions) commandLine(cmd *cobra.Command) string {
	words := []string{"millrace", "bench", o.mode}
	if o.name != "" && (o.append || o.mode == "consume") {
		words = append(words, o.name)
	}
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		switch value := f.Value.String(); {
		case value == f.DefValue || f.Name == "report" || f.Name == "label":
		case f.NoOptDefVal != "":
			words = append(words, "--"+f.Name)
		case f.Shorthand != "":
			words = append(words, "-"+f.Shorthand, value)
		default:
			words = append(words, "--"+f.Name, value)
		}
	})
	for _, key := range o.topic.Configs.Keys {
		words = append(words, "-c", key+"="+o.topic.Configs.Values[key])
	}
	return app.ShellWords(words)
}
