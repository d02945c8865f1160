package schemacopy

import (
	"bytes"
	"context"
	"slices"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// Check stands in for [New] if the user may not copy schemas, and brings records of some topics. Its plan
// writes nothing. lacking are the subjects of those topics with an id that does not mean the same in the
// target. Other subjects may be hidden from the user, and are not needed.
func Check(ctx context.Context, source *schemas.Dump, target schemaclient.Client, topics []string, sameCluster bool) (_ *Plan, lacking []string, _ error) {
	there, err := Read(ctx, target)
	if err != nil {
		return nil, nil, err
	}

	// A deleted id keeps its meaning, but nobody can read its schema.
	readable := map[int32][]byte{}
	for _, v := range there.Versions {
		readable[v.ID] = there.Meanings[v.ID].Identity
	}

	plan := &Plan{Notes: []string{}}
	lacksOthers := false
	for _, v := range source.Versions {
		identity, has := readable[v.ID]
		switch {
		case has && bytes.Equal(identity, source.Meanings[v.ID].Identity):
			plan.Present++
		case slices.Contains(topics, schemas.TopicOf(v.Subject)):
			lacking = append(lacking, v.Subject)
		default:
			lacksOthers = true
		}
	}

	// In the cluster that has given the ids out, they cannot have come to mean anything else.
	if lacksOthers && !sameCluster {
		plan.Notes = append(plan.Notes, "the subjects that are not named after these topics are left out; "+
			"if the records use any of them, have an administrator run this restore")
	}
	return plan, slices.Compact(lacking), nil
}
