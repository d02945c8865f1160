package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
)

// newTopicFlags are -p, -r and -c of a command that creates topics.
type newTopicFlags struct {
	partitions int
	replicas   int
	configs    pairs
}

type topicCreateOptions struct {
	app *app
	newTopicFlags
	ifNotExists bool
}

// topicOutput is one topic in the JSON of topic create and topic list.
type topicOutput struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Internal   bool   `json:"internal"`
}

// topicCreateOutput is the JSON of topic create. With one name, that topic is also at the top.
type topicCreateOutput struct {
	*topicCreateResult
	Topics []topicCreateResult `json:"topics"`
}

type topicCreateResult struct {
	topicOutput
	Created bool   `json:"created"`         // false also for one that existed
	Error   string `json:"error,omitempty"` // the code of the error on standard error
}

func newTopicCreateCmd(a *app) *cobra.Command {
	o := topicCreateOptions{app: a}
	c := &cobra.Command{
		Use:   "create NAME... [-p PARTITIONS] [-r REPLICAS] [-c key=value]... [--if-not-exists]",
		Short: "Create topics",
		Long: `Create topics, all with the same flags. If the cluster refuses one of several, the
others are still created, and the command fails. --timeout is for all of them together.

` + unitsHelp,
		Example: `  millrace topic create orders
  millrace topic create events -p 6 -r 3 -c retention.ms=7d -c retention.bytes=1GB
  millrace topic create orders payments --if-not-exists`,
		Args: atLeastOne("the name of a topic"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.check(cmd); err != nil {
				return err
			}
			return a.request(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return o.run(ctx, c.Admin(), distinct(args))
			})
		},
	}
	c.Flags().IntVarP(&o.partitions, "partitions", "p", 0, "number of partitions (default: the broker's num.partitions)")
	c.Flags().IntVarP(&o.replicas, "replicas", "r", 0, "copies of each partition (default: the broker's default.replication.factor)")
	c.Flags().VarP(&o.configs, "topic-config", "c", "a configuration of the topic, repeatable")
	c.Flags().BoolVar(&o.ifNotExists, "if-not-exists", false, "leave a topic that exists as it is, and say in what it differs")
	return c
}

// check rejects impossible numbers, and converts the units of the configurations.
func (o *newTopicFlags) check(cmd *cobra.Command) error {
	if cmd.Flags().Changed("partitions") && (o.partitions < 1 || o.partitions > 1<<20) {
		return usagef("-p %d is not a number of partitions", o.partitions)
	}
	if cmd.Flags().Changed("replicas") && (o.replicas < 1 || o.replicas > 1<<14) {
		return usagef("-r %d is not a number of replicas", o.replicas)
	}
	return o.configs.applyUnits()
}

func (o *topicCreateOptions) run(ctx context.Context, admin *client.Admin, names []string) error {
	var out topicCreateOutput
	var failed error
	for i, name := range names {
		result, err := o.create(ctx, admin, name)
		if err == nil {
			out.Topics = append(out.Topics, result)
			continue
		}
		if len(names) == 1 {
			return err
		}
		var code int
		code, result.Error = classify(err)
		out.Topics = append(out.Topics, result)
		if !strings.Contains(err.Error(), fmt.Sprintf("%q", name)) {
			err = fmt.Errorf("topic %q: %w", name, err)
		}
		if code == exitUnreachable || ctx.Err() != nil { // the others would fail in the same way
			for _, untried := range names[i+1:] {
				out.Topics = append(out.Topics, topicCreateResult{topicOutput: topicOutput{Name: untried}, Error: result.Error})
			}
			failed = stoppedCreating(err, len(names)-i-1)
			break
		}
		o.app.printError(result.Error, oneLine(err), o.app.hintFor(err))
		failed = &silent{code}
	}
	if i := slices.IndexFunc(out.Topics, func(t topicCreateResult) bool { return t.Created }); i >= 0 {
		o.app.noteIgnored(ctx, admin, out.Topics[i].Name, o.configs.values)
	}
	if len(names) == 1 {
		out.topicCreateResult = &out.Topics[0]
	}
	if err := o.app.print(out, func(w io.Writer) { writeCreated(w, out.Topics) }); err != nil {
		return err
	}
	return failed
}

// stoppedCreating is the error of a list of topics whose end was not reached. The topic of err may
// exist all the same.
func stoppedCreating(err error, untried int) error {
	if untried > 0 {
		err = fmt.Errorf("%w; %s not tried", err, count(untried, "more topic")+plural(untried, " was", " were"))
	}
	return advise(err, "repeat the command with --if-not-exists; many topics need a longer --timeout")
}

func (o *topicCreateOptions) create(ctx context.Context, admin *client.Admin, name string) (result topicCreateResult, err error) {
	spec := client.TopicSpec{Name: name, Partitions: o.partitions, Replicas: o.replicas, Configs: o.configs.values}
	var differences []client.Difference
	if result.Name = name; o.ifNotExists {
		result.Created, differences, err = admin.Ensure(ctx, spec)
	} else {
		err = admin.Create(ctx, spec)
		result.Created = err == nil
	}
	if err != nil {
		return result, adviseCreation(name, err)
	}
	for _, d := range differences {
		if d.Have == "" { // also for a key that is mistyped: the broker checks only those of a new topic
			o.app.notef("topic %s has no %s; see its keys with: millrace topic describe %[1]s --all", name, d.What)
		} else {
			o.app.notef("topic %s has %s=%s, not %s; change that with: millrace topic alter", name, d.What, d.Have, d.Want)
		}
	}
	topic, err := describeNew(ctx, admin, name)
	if err == nil {
		result.topicOutput = toTopicOutput(topic)
	}
	return result, err
}

// adviseCreation says what to do about a topic that the broker has refused.
func adviseCreation(name string, err error) error {
	switch {
	case isInternal(name) && errors.Is(err, kerr.InvalidRequest), name == "__consumer_offsets" && errors.Is(err, client.ErrTopicExists):
		return advise(err, "that name is reserved for the cluster's own use: choose another")
	case errors.Is(err, client.ErrTopicExists):
		return advise(err, "add --if-not-exists if that is fine; see it with: millrace topic describe "+shellWord(name))
	case errors.Is(err, kerr.InvalidTopicException):
		return advise(err, "choose another name, of up to 249 letters, digits, '.', '_' and '-'; '.' and '_' count as the same")
	case errors.Is(err, kerr.InvalidReplicationFactor):
		return advise(err, "choose fewer with -r; see which brokers are up with: millrace cluster brokers")
	}
	return err
}

func writeCreated(w io.Writer, topics []topicCreateResult) {
	for _, t := range topics {
		shape := count(t.Partitions, "partition") + ", " + count(t.Replicas, "replica")
		switch {
		case t.Error == "" && t.Created:
			fmt.Fprintf(w, "created topic %s: %s\n", t.Name, shape)
		case t.Error == "":
			fmt.Fprintf(w, "topic %s already exists: %s\n", t.Name, shape)
		case t.Created: // and could not be described
			fmt.Fprintf(w, "created topic %s\n", t.Name)
		}
	}
}

// distinct leaves out the names that were given before.
func distinct(names []string) (first []string) {
	for _, name := range names {
		if !slices.Contains(first, name) {
			first = append(first, name)
		}
	}
	return first
}

// describeNew describes a topic that was just made: another broker than the one
// that made it may take a moment to know it.
func describeNew(ctx context.Context, admin *client.Admin, name string) (client.Topic, error) {
	for {
		topic, err := admin.Describe(ctx, name)
		if !errors.Is(err, client.ErrUnknownTopic) {
			return topic, err
		}
		select {
		case <-ctx.Done():
			return topic, err
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func toTopicOutput(t client.Topic) topicOutput {
	return topicOutput{Name: t.Name, ID: t.ID, Partitions: len(t.Partitions), Replicas: t.Replicas(), Internal: t.Internal}
}
