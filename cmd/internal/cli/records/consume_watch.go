package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops"
)

const (
	// watchInterval is the pause between two checks of why a consumer may get nothing.
	watchInterval = time.Second
	// outageChecks is how many checks in a row must find an outage. One may hit an election.
	outageChecks = 2
	// groupChecks is the same for a member without partitions. A new group waits 3 s by default.
	groupChecks = 5
	// transactionChecks is how many checks lie between two looks for open transactions. One that
	// two looks in a row find is reported.
	transactionChecks = 4
)

// silenceWatch tells on standard error why no records can arrive, and again when they can. The
// client retries without a word, which looks just like a quiet topic.
type silenceWatch struct {
	options        *consumeOptions
	client         *client.Client
	assigned       func() map[string][]int32
	responsive     *kgo.Broker // the broker that responded last
	brokers        condition
	leaders, group condition
	rejected       bool // the note about the brokers is that they reject TLS or the login
	transaction    condition
	checks         int
	unstable       []opentxn.UnstableLog // at the last look
	withoutLeader  string                // the topics that the last note about leaders named
}

// condition is a reason for silence that is reported once it has lasted.
type condition struct {
	checks   int    // in a row that found it
	reported string // the last note about it
}

// lasts counts a check that found the condition, and reports whether so many in a row have.
func (c *condition) lasts(checks int) bool {
	c.checks++
	return c.checks >= checks
}

func (c *condition) report(a *app.App, note string) {
	if note != c.reported {
		c.reported = note
		a.Notef("%s", note)
	}
}

// end prints its note if the condition was reported.
func (c *condition) end(a *app.App, note string) {
	if c.reported != "" {
		a.Notef("%s", note)
	}
	*c = condition{}
}

// watchSilence runs a silenceWatch until stop is called.
func (o *consumeOptions) watchSilence(ctx context.Context, c *client.Client, sub *client.Subscription) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	w := &silenceWatch{options: o, client: c, assigned: sub.Assigned}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(watchInterval):
				w.check(ctx)
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// check looks once at the brokers, the topics' leaders and the group.
func (w *silenceWatch) check(ctx context.Context) {
	o := w.options
	metadata := w.metadata(ctx)
	if ctx.Err() != nil {
		return
	}
	if metadata == nil {
		if w.brokers.lasts(outageChecks) && !w.reportRejection(ctx) {
			w.brokers.report(o.app, fmt.Sprintf("no broker is reachable (%s); waiting for one to come back", strings.Join(o.app.Brokers, ", ")))
		}
		return
	}
	w.rejected = false
	w.brokers.end(o.app, "the brokers are back: connected again")
	if topics, partitions := w.leaderless(metadata); partitions == 0 {
		w.leaders.end(o.app, fmt.Sprintf("the partitions of %s have leaders again", w.withoutLeader))
	} else if w.leaders.lasts(outageChecks) {
		if w.withoutLeader = fmt.Sprintf("topic %q", topics[0]); len(topics) > 1 {
			w.withoutLeader += " and " + app.Count(len(topics)-1, "other topic")
		}
		w.leaders.report(o.app, fmt.Sprintf("%s %s no leader for %s; waiting for one, see: millrace cluster health",
			w.withoutLeader, app.Plural(len(topics), "has", "have"), app.Count(partitions, "partition")))
	}
	if w.checks++; w.checks%transactionChecks == 0 && !o.uncommitted && !o.ends && w.leaders.checks == 0 {
		w.checkTransactions(ctx)
	}
	switch {
	case o.group == "":
	case len(w.assigned()) > 0:
		w.group.end(o.app, fmt.Sprintf("group %q has assigned partitions to this consumer", o.group))
	case w.group.lasts(groupChecks):
		if reason := w.whyUnassigned(ctx); ctx.Err() == nil {
			w.group.report(o.app, fmt.Sprintf("waiting for group %q: %s; see: millrace group describe %s", o.group, reason, app.ShellWord(o.group)))
		}
	}
}

// reportRejection reports, once, that the brokers are up but no longer accept the client, as after
// its token has expired. It returns whether that is so. It says nothing of a password or a client
// certificate, for which the subscription ends with an error.
func (w *silenceWatch) reportRejection(ctx context.Context) bool {
	a := w.options.app
	as, _ := a.Credentials()
	if w.rejected || !a.Secure() {
		return w.rejected
	}
	rejection, ok := errors.AsType[*client.SecurityError](w.client.Ping(ctx))
	if w.rejected = ok; ok && rejection.Kind != client.ErrClientCertificate && (rejection.Kind != client.ErrCredentials || as.User == "") {
		w.brokers.report(a, fmt.Sprintf("%s; still trying with the same credentials", rejection))
	}
	return ok || ctx.Err() != nil
}

// checkTransactions reports, once, that partitions wait for the same transaction as at the last look.
func (w *silenceWatch) checkTransactions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probe.Timeout)
	defer cancel()
	logs := w.options.unstable(ctx, w.client)
	if ctx.Err() != nil {
		return
	}
	before := map[app.PartitionOfTopic]int64{}
	for _, l := range w.unstable {
		before[l.PartitionOfTopic] = l.Stable
	}
	w.unstable = slices.Clone(logs)
	logs = slices.DeleteFunc(logs, func(l opentxn.UnstableLog) bool {
		stable, seen := before[l.PartitionOfTopic]
		return !seen || stable != l.Stable
	})
	if len(logs) == 0 {
		w.transaction.end(w.options.app, "the transaction has ended")
	} else if w.transaction.reported == "" {
		w.transaction.report(w.options.app, unstableNote(logs))
	}
}

// metadata asks the broker that responded last, and then all at once so that one that hangs does
// not hide the others. It returns nil if none responds.
func (w *silenceWatch) metadata(ctx context.Context) *kmsg.MetadataResponse {
	if w.responsive != nil {
		if response := w.askAny(ctx, w.responsive); response != nil {
			return response
		}
	}
	return w.askAny(ctx, append(w.client.Kgo().DiscoveredBrokers(), w.client.Kgo().SeedBrokers()...)...)
}

func (w *silenceWatch) askAny(ctx context.Context, brokers ...*kgo.Broker) (first *kmsg.MetadataResponse) {
	ctx, cancel := context.WithTimeout(ctx, probe.Timeout)
	defer cancel()
	query := ops.MetadataQuery{Topics: w.options.topics.all()}
	var probes sync.WaitGroup
	var once sync.Once
	for _, broker := range brokers {
		probes.Go(func() {
			if response, err := query.Ask(ctx, broker); err == nil {
				once.Do(func() { first, w.responsive = response, broker })
			}
		})
	}
	probes.Wait()
	return first
}

// leaderless counts the partitions that are read and have no leader, and names their topics.
func (w *silenceWatch) leaderless(metadata *kmsg.MetadataResponse) (topics []string, partitions int) {
	for _, topic := range metadata.Topics {
		for _, p := range topic.Partitions {
			if only := w.options.partitions; p.Leader < 0 && (len(only) == 0 || slices.Contains(only, p.Partition)) {
				topics = append(topics, *topic.Topic)
				partitions++
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), partitions
}

// whyUnassigned asks the group's coordinator why this member has no partitions.
func (w *silenceWatch) whyUnassigned(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, probe.Timeout)
	defer cancel()
	groups, err := w.client.Admin().Groups(ctx, w.options.group)
	var g client.GroupInfo
	if err == nil {
		g = groups[0]
	}
	switch {
	case err != nil && !errors.Is(err, client.ErrUnknownGroup):
		return "its coordinator is not available"
	case g.State == "Reconciling":
		return "other members have yet to give up partitions; one that died without leaving keeps them until its session times out (usually 10 to 45 s)"
	case g.State == "Stable":
		return "its other members have all the partitions, and keep them until they leave or their session times out"
	case strings.HasSuffix(g.State, "Rebalance"):
		return "it is rebalancing and waits for all its members; one that died without leaving holds it up until its session times out (usually 10 to 45 s)"
	}
	return "this consumer has not been admitted yet"
}
