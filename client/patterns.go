package client

import (
	"context"
	"net"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// excludeSchedules keeps the patterns of kgo.ConsumeRegex from matching schedules, unless one asks for
// them. The brokers list schedules for this package as ordinary topics.
func excludeSchedules(options []kgo.Opt) []kgo.Opt {
	excluding := append(slices.Clip(options), kgo.ConsumeExcludeTopics("^"+regexp.QuoteMeta(protocol.SchedulePrefix)))
	if kgo.ValidateOpts(excluding...) != nil {
		// Without kgo.ConsumeRegex, franz-go rejects an exclusion.
		return options
	}

	if slices.ContainsFunc(consumedPatterns(options), rules.AsksForSchedules) {
		return options
	}
	return excluding
}

// consumedPatterns returns the arguments of kgo.ConsumeTopics among some options. Only a client tells
// them, so it builds one that has none of the program's hooks and groups, and cannot connect.
func consumedPatterns(options []kgo.Opt) []string {
	const mostReadBytes = 1 << 30 // franz-go rejects a kgo.FetchMaxBytes above this option
	offline := []kgo.Opt{
		kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }),
		kgo.BrokerMaxReadBytes(mostReadBytes),
	}
	for _, o := range options {
		if _, consumes := o.(kgo.ConsumerOpt); consumes {
			offline = append(offline, o)
		}
	}

	client, err := kgo.NewClient(offline...)
	if err != nil {
		return nil
	}
	defer client.Close()

	patterns, _ := client.OptValue(kgo.ConsumeTopics).([]string)
	return patterns
}
