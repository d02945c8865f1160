package stories

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/archivecheck"
	"github.com/millrace/millrace/internal/testing/durability/queueload"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/stories/clients"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// archiveSettings have the brokers archive, sweep, and drop the local segments of tiered topics within seconds.
var archiveSettings = map[string]string{
	"millrace.archive.interval.ms":    "1000",
	"millrace.archive.keep.ms":        "60000",
	"log.retention.check.interval.ms": "700",
	"log.local.retention.ms":          "2000",
}

// archive returns the brokers' store and its location. A story without a check of the archive has none.
func (p *player) archive() (_ store.Store, location string, _ error) {
	if !p.text.Has(story.StartArchiveCheck) {
		return nil, "", nil
	}

	archives, hasArchive := p.stage.(stage.Archives)
	if !hasArchive {
		return nil, "", fmt.Errorf("%w: it has no store for an archive", stage.ErrCannotPlay)
	}
	return archives.Archive()
}

// An archiveCheck is the reader of package archivecheck.
type archiveCheck struct{ *archivecheck.Check }

// startArchiveCheck tiers the topics of the loads of queues and transactions. Other topics are only backed
// up, since their segment files are compared at the end.
func (p *player) startArchiveCheck(ctx context.Context, step story.Step, faults *durability.Faults) (load, error) {
	tiered := []string{queueload.JobTopic}
	for _, l := range p.runningLoads() {
		if _, isTransactions := l.load.(transactionLoad); isTransactions {
			tiered = append(tiered, txnload.InputTopic, txnload.OutputTopic)
		}
	}

	for _, topic := range tiered {
		_, err := p.run(ctx, commandTimeout, "topic", "alter", topic, "-y", "--set", protocol.TieredKey+"=true")
		if err != nil {
			return nil, err
		}
	}

	objects, _, err := p.archive()
	if err != nil {
		return nil, err
	}

	check, err := archivecheck.Start(objects, faults, step.Duration, kgo.SeedBrokers(p.bootstrap()...), kgo.Dialer(clients.Dial(p.stage.Dial).ForKgo()))
	return archiveCheck{check}, err
}

// await has nothing to wait for, since the load of queues shows that the reader's partition goes on.
func (archiveCheck) await(context.Context) error { return nil }

func (c archiveCheck) finish(ctx context.Context) error { return c.Verify(ctx) }

// String says what was done.
func (archiveCheck) String() string { return "compared with what consumers read" }
