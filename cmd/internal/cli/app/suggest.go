package app

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/spelling"
	"github.com/millrace/millrace/internal/protocol"
)

// Nearest is [spelling.Nearest].
func Nearest(name string, candidates []string) string { return spelling.Nearest(name, candidates) }

func flagNames(cmd *cobra.Command) []string {
	var names []string
	add := func(f *pflag.Flag) { names = append(names, f.Name) }
	cmd.Flags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return names
}

// HintListTopics is the hint for a topic that does not exist.
const HintListTopics = "list topics with: millrace topic list"

// HintCreateTopic is the hint for a topic that somebody wants to use.
func HintCreateTopic(name string) string {
	if target, ok := protocol.ScheduleTarget(name); ok {
		return "create it with: millrace schedule enable " + ShellWord(target)
	} else if IsInternal(name) {
		return HintListTopics // the cluster makes it when it is needed
	}
	return "create it with: millrace topic create " + name + "; " + HintListTopics
}

// IsInternal reports whether a topic of that name is the cluster's own.
func IsInternal(name string) bool { return strings.HasPrefix(name, "__") }

// OwnTopic is the error about a use of such a topic that the cluster keeps to itself.
func OwnTopic(name string) error {
	return Advise(fmt.Errorf("topic %q is the cluster's own", name), "clients can read it and not change it").Named("INVALID_TOPIC_EXCEPTION")
}

// AboutTopic adds the name that was meant to an error about an unknown topic, or the
// partitions that there are; otherwise is the hint where no name is like it.
func AboutTopic(ctx context.Context, c *client.Client, topic string, err error, otherwise string) error {
	if !errors.Is(err, client.ErrUnknownTopic) {
		return err
	}
	topics, listErr := c.Admin().List(ctx, true)
	if listErr != nil {
		return err
	}
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
		var answered *client.KafkaError
		if t.Name == topic && errors.As(err, &answered) && int(answered.Partition) >= len(t.Partitions) {
			return NoPartition(topic, answered.Partition, len(t.Partitions))
		}
	}
	if near := Nearest(topic, names); near != "" {
		return Advise(err, near+" "+HintListTopics)
	}
	return Advise(err, otherwise)
}

// NoPartition is the error about a partition that a topic does not have.
func NoPartition(topic string, partition int32, have int) error {
	return Advise(
		fmt.Errorf("topic %q has no partition %d", topic, partition),
		fmt.Sprintf("it has %s, counted from 0", Count(have, "partition")),
	).Named("UNKNOWN_TOPIC_OR_PARTITION")
}
