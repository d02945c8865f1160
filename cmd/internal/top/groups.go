package top

import (
	"context"

	"github.com/millrace/millrace/client"
)

// readGroups gives the groups that could be read, also when the error says that some could not.
func readGroups(ctx context.Context, c *client.Client) ([]Group, error) {
	lags, err := c.Admin().Lag(ctx)
	groups := make([]Group, len(lags))
	for i, l := range lags {
		groups[i] = toGroup(l)
	}
	return groups, err
}

func toGroup(l client.GroupLag) Group {
	g := Group{
		Name: l.Name, State: l.State, Members: Number(len(l.Members)),
		Lag: unlessNegative(l.Records), LagSeconds: unlessNegative(l.Time.Seconds()), Withheld: l.Withheld,
	}
	if l.Err != nil && len(l.Members)+len(l.Partitions) == 0 {
		g.Members = unknown
	}
	for _, p := range l.Partitions {
		g.partitions = append(g.partitions, groupPartition{
			topic: p.Topic, id: p.Partition, member: p.Member, committed: unlessNegative(p.Committed), end: unlessNegative(p.End),
			lag: unlessNegative(p.Records), lagSeconds: unlessNegative(p.Time.Seconds()),
		})
	}
	return g
}

// unlessNegative takes the negative numbers of the protocol and of the client for unknown.
func unlessNegative[N int32 | int64 | float64](n N) Number {
	if n < 0 {
		return unknown
	}
	return Number(n)
}
