package scheduler

import (
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/keyindex"
)

// round is all that the claims of some due records depend on, beside the time.
type round struct {
	// first and count name the records, which are a part of those that were read ahead.
	first *segment.Record
	count int

	target   *metadata.Topic
	settings *configs.Topic
	keyless  keyindex.Keyless
	producer segment.Producer
}

// of returns the round with these records.
func (r round) of(due []segment.Record) round {
	r.first = &due[0]
	r.count = len(due)
	return r
}

// build returns the claims of the round's records.
func (r round) build(due []segment.Record, now int64) []claim {
	records := make([]segment.Record, len(due))
	for i := range due {
		records[i] = delivered(&due[i], r.keyless)
	}
	return buildClaims(records, r.target, r.settings, &r.producer, now)
}

// earlyBuild builds the claims of a backlog's next round while the round before it is committed and sent.
// It changes nothing, so claims that turn out not to fit are simply dropped. The zero value has none.
type earlyBuild struct {
	round  round
	claims chan []claim
}

// start begins to build. The caller must not change the records before take.
func (e *earlyBuild) start(r round, due []segment.Record, now int64) {
	claims := make(chan []claim, 1)
	*e = earlyBuild{r, claims}
	go func() { claims <- r.build(due, now) }()
}

// take ends the build, and returns its claims if it was for this round. Otherwise it returns nil.
func (e *earlyBuild) take(r round) []claim {
	built := *e
	*e = earlyBuild{}
	if built.claims == nil {
		return nil
	}

	claims := <-built.claims
	if built.round != r {
		return nil
	}
	return claims
}

// drop ends the build.
func (e *earlyBuild) drop() { e.take(round{}) }
