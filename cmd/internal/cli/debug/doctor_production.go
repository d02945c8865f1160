package debug

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/helptext"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/resources"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// topicsPerRequest bounds the topics whose settings one request asks for.
const topicsPerRequest = 500

// checkFlags rejects flags that do not go together, and items that the checklist lacks.
func (o *doctorOptions) checkFlags() error {
	if o.production && o.local {
		return app.Usagef("--production checks a cluster, and --local contacts none: leave one out")
	}
	if len(o.skip) > 0 && !o.production {
		return app.Usagef("--skip names items of the checklist for production: add --production")
	}

	names := doctor.ItemNames()
	for _, name := range o.skip {
		if !slices.Contains(names, name) {
			return app.Usagef("--skip: %q is no item of the checklist, which has %s", name, strings.Join(names, ", "))
		}
	}
	return nil
}

// checklist gathers what the checklist for production needs beside the report.
func (o *doctorOptions) checklist(ctx context.Context, report doctor.Report) doctor.Checklist {
	facts := doctor.Production{NextSecurityStep: nextSecurityStep, Skip: o.skip}
	if len(report.Route.Seeds) == 0 {
		return report.Checklist(facts)
	}

	ctx, cancel := context.WithTimeout(ops.Optional(ctx), o.app.Timeout)
	defer cancel()

	facts.Erasures.Problem = "the cluster could not be asked"
	err := requestVia(ctx, o.app, report.Route, func(ctx context.Context, c *client.Client) (err error) {
		facts.Topics, err = readTopics(ctx, c)
		facts.Erasures = probe.Erasures(ctx, c)
		return err
	})
	if err != nil {
		facts.TopicsErr = errors.New(app.OneLine(err))
	}
	return report.Checklist(facts)
}

// nextSecurityStep is doctor.Production.NextSecurityStep.
func nextSecurityStep(statuses map[int32]*tags.BrokerStatus) string {
	step := probe.SummarizeSecurity(statuses).NextStep
	if step == probe.NoNextStep {
		return ""
	}
	return step
}

// readTopics returns the topics that the user may describe.
func readTopics(ctx context.Context, c *client.Client) ([]doctor.Topic, error) {
	listed, err := c.Admin().List(ctx, true)
	if err != nil {
		return nil, err
	}

	var topics []doctor.Topic
	for batch := range slices.Chunk(listed, topicsPerRequest) {
		settings, err := readSettings(ctx, c, batch)
		if err != nil {
			return nil, err
		}
		for _, t := range batch {
			topics = append(topics, doctor.Topic{Name: t.Name, Internal: t.Internal, Replicas: replicasByBroker(t), Settings: settings[t.Name]})
		}
	}
	return topics, nil
}

// readSettings returns doctor.TopicKeys by topic. It leaves out a topic whose settings the user may not read.
func readSettings(ctx context.Context, c *client.Client, topics []client.Topic) (map[string]map[string]string, error) {
	var wanted []resources.TopicKeys
	for _, t := range topics {
		wanted = append(wanted, resources.TopicKeys{Topic: t.Name, Keys: doctor.TopicKeys})
	}
	described, err := resources.DocumentedConfigs(ctx, c.Kgo(), wanted)
	if err != nil {
		return nil, err
	}

	settings := map[string]map[string]string{}
	for _, topic := range described {
		err := kerr.ErrorForCode(topic.ErrorCode)
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", topic.ResourceName, err)
		}

		values := map[string]string{}
		for _, config := range topic.Configs {
			if config.Value != nil {
				values[config.Name] = *config.Value
			}
		}
		settings[topic.ResourceName] = values
	}
	return settings, nil
}

func replicasByBroker(t client.Topic) map[int32]int {
	counts := map[int32]int{}
	for _, p := range t.Partitions {
		for _, broker := range p.Replicas {
			counts[broker]++
		}
	}
	return counts
}

// writeChecklist prints the goal of an item that needs nothing more, and otherwise its checks that are not ok.
func writeChecklist(w io.Writer, list doctor.Checklist, width int) {
	counts := map[doctor.Status]int{}
	hinted := map[string]bool{}
	for _, item := range list.Items {
		counts[item.Status]++

		head := fmt.Sprintf("%-10s  %-11s  ", item.Name, statusWords(item.Status))
		for _, line := range itemLines(item, hinted) {
			fmt.Fprintln(w, helptext.Row(head, app.Escape(line), width))
			head = strings.Repeat(" ", len(head))
		}
	}

	var summary []string
	for _, status := range []doctor.Status{doctor.ToDo, doctor.NotChecked, doctor.OK, doctor.Skipped, doctor.ByHand} {
		if counts[status] > 0 {
			summary = append(summary, fmt.Sprintf("%d %s", counts[status], statusWords(status)))
		}
	}
	fmt.Fprintf(w, "\n%s\n", strings.Join(summary, ", "))
}

func statusWords(status doctor.Status) string { return strings.ReplaceAll(string(status), "_", " ") }

// itemLines returns what to print for an item. It gives no hint that is in hinted, and adds its own, since a
// missing right concerns most items.
func itemLines(item doctor.Item, hinted map[string]bool) (lines []string) {
	switch item.Status {
	case doctor.OK, doctor.ByHand:
		return []string{item.Goal}
	case doctor.Skipped:
		return []string{"named in --skip"}
	}

	for _, c := range item.Checks {
		if c.Status == doctor.OK {
			continue
		}

		if c.Status == doctor.NotChecked && item.Status != doctor.NotChecked {
			lines = append(lines, "not checked: "+c.Message)
		} else {
			lines = append(lines, c.Message)
		}
		if c.Hint != "" && !hinted[c.Hint] {
			hinted[c.Hint] = true
			lines = append(lines, "hint: "+c.Hint)
		}
	}
	return lines
}
