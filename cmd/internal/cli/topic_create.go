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

type topicCreateOptions struct {
	app         *app
	name        string // of a bench
	partitions  int
	replicas    int
	configs     pairs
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
		Long: `Create topics, all with the same flags. If one of several fails, the others are still
created, and the exit code is 1.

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

func (o *topicCreateOptions) check(cmd *cobra.Command) error {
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
	for _, name := range names {
		result, err := o.create(ctx, admin, name)
		if err != nil && len(names) == 1 {
			return err
		}
		if err != nil {
			_, result.Error = classify(err)
			failed = &silent{exitError}
			message := oneLine(err)
			if !strings.Contains(message, fmt.Sprintf("%q", name)) {
				message = fmt.Sprintf("topic %q: %s", name, message)
			}
			o.app.printError(result.Error, message, o.app.hintFor(err))
		}
		out.Topics = append(out.Topics, result)
		if errors.Is(context.Cause(ctx), errInterrupted) {
			failed = &silent{exitInterrupted}
			break
		}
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
		o.app.notef("topic %s has %s=%s, not %s; change that with: millrace topic alter", name, d.What, d.Have, d.Want)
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
