package connector

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

const (
	// groupInterval is how often a copy that has joined asks whether another was elected.
	groupInterval = 500 * time.Millisecond
	// standbyInterval is how often a copy that stands by tests whether it could take over.
	standbyInterval = 30 * time.Second
)

var errDeposed = errors.New("the instance has lost its place in the group, and joins it again")

var errOlderInstances = errors.New("instances of 0.6.0 or older still run this connector; this one starts when they have stopped")

// ElectionRights returns what [WhileElected] needs beside the rights of every connector.
func ElectionRights(name string) []Right {
	return []Right{OnGroup(connectorstatus.Group(name), kmsg.ACLOperationRead)}
}

// WhileElected joins the connector's group, and calls work once the group gives this copy the partition of
// the reports. The context of work ends when that is taken away. Until then checkStandby, unless nil, fails
// if this copy could not take over.
func WhileElected(ctx context.Context, env *Env, checkStandby, work func(context.Context) error) error {
	cluster, err := env.Connect(ctx)
	if err != nil {
		return markOutage(err)
	}
	defer cluster.Close()

	candidate, err := cluster.Stand(ctx, client.Topics(connectorstatus.ReportsTopic(env.Name)), client.Group(env.Group))
	if err != nil {
		return markOutage(err)
	}
	env.candidate.Store(candidate)

	// The copy stays a member until its work has ended, or the next would fence its last commit.
	defer candidate.Close()

	term, endTerm := candidate.Term(ctx)
	defer endTerm()

	err = standBy(term, env, cluster, candidate.Elected(), checkStandby)
	if err == nil {
		env.SetActivity("")
		err = recallPosition(term, env, cluster)
	}
	if err == nil {
		err = work(term)
	}

	if term.Err() != nil {
		return explainEndOfTerm(context.Cause(term))
	}
	return err
}

// explainEndOfTerm marks the causes after which the copy may join again at once.
func explainEndOfTerm(cause error) error {
	switch {
	case errors.Is(cause, kerr.InconsistentGroupProtocol):
		// Those compete for the partition of the shared topic, so a group of both kinds would elect two.
		return Transient(errOlderInstances)
	case errors.Is(cause, client.ErrLostPartitions):
		return Transient(errDeposed)
	}
	return cause
}

// recallPosition learns of a position that another copy has stored outside the cluster while this one stood by.
// Otherwise a machine that lacks that mount would begin anew.
func recallPosition(ctx context.Context, env *Env, cluster *client.Client) error {
	location := env.declared.Location()
	if location == "" || env.PositionIn() == location {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, prepareWithin)
	defer cancel()

	log := connectorstatus.Log{Of: env.Name}
	if _, err := log.Update(ctx, ops.KgoTransport(cluster.Kgo())); err != nil {
		// The checks of the next attempt tell an outage from a denial.
		return Transient(err)
	}

	env.inheritPosition(log.Connectors(time.Now()))
	return nil
}

// standBy waits for the election. The copy counts as running only once the group has elected another, and
// only while it could take over.
func standBy(ctx context.Context, env *Env, cluster *client.Client, won <-chan struct{}, check func(context.Context) error) error {
	ticker := time.NewTicker(groupInterval)
	defer ticker.Stop()
	isStandby := false

	for {
		select {
		case <-won:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}

		isStandby = isStandby || hasElectedAnother(ctx, cluster.Admin(), env.Group)
		if !isStandby {
			continue
		}

		env.clearGauges()
		env.SetViews(connectorstatus.Views{})
		env.SetErased(connectorstatus.Erased{})
		if err := checkTakeover(ctx, env, cluster, check); err != nil {
			return err
		}

		env.SetActivity("stands by")
		env.Running()
		ticker.Reset(standbyInterval)
	}
}

func hasElectedAnother(ctx context.Context, admin *client.Admin, group string) bool {
	groups, err := admin.Groups(ctx, group)
	return err == nil && groups[0].State == "Stable" && len(groups[0].Members) > 1
}

// checkTakeover runs the check of a copy that stands by, if its type has one.
func checkTakeover(ctx context.Context, env *Env, cluster *client.Client, check func(context.Context) error) error {
	if check == nil {
		return nil
	}

	if err := recallPosition(ctx, env, cluster); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, prepareWithin)
	defer cancel()
	return check(ctx)
}
