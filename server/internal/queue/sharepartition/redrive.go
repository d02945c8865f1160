package sharepartition

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/routing"
)

// Redrive asks for records of one partition to be delivered to a group again.
type Redrive struct {
	Group     string
	Partition sharegroup.Partition
	Originals []tags.Original
	// CheckOnly asks what would happen.
	CheckOnly bool
	// ReadUntil is the time after which no further record is read. The client asks again for the rest.
	ReadUntil time.Time
}

// intact stands in a list of outcomes for a record that the log has, and that the state has yet to judge.
// It is never sent: requeue and redriveWithoutState replace it.
const intact tags.RedriveOutcome = "intact"

var errNotOpen = apierror.New(kerr.CoordinatorLoadInProgress, "the group's coordinator does not respond; see: millrace cluster health")

// foundState is what a group's coordinator says of a Partition.
type foundState int

const (
	// stateOpen is a Partition that the coordinator has confirmed as the writer of the group's state.
	stateOpen foundState = iota + 1
	// stateMissing is one in which the group has no offsets. It has ended, but its log can be read.
	stateMissing
	// stateStale is one that was left from before a reset or a deletion, and has ended now.
	stateStale
)

// Redrive returns an outcome for each Original, once the state is durable. It creates neither a group
// nor a state. Only after REQUEST_TIMED_OUT may a failure have changed something.
func (m *Manager) Redrive(ctx context.Context, r Redrive) ([]tags.RedriveOutcome, *apierror.Error) {
	p, found, failure := m.openExisting(ctx, r)
	if failure != nil {
		return nil, failure
	}
	if found == stateMissing {
		return p.redriveWithoutState(ctx, r)
	}

	outcomes, failure := p.compareOriginals(ctx, p.groupReader(), r)
	if failure != nil {
		return nil, failure
	}

	stored, failure := p.requeue(r, outcomes)
	if failure != nil {
		return nil, failure
	}
	if stored.Wait(ctx) != nil {
		return nil, apierror.New(kerr.RequestTimedOut, "the group's coordinator has not confirmed the redrive, which may still take effect")
	}
	return outcomes, nil
}

// openExisting returns the group's Partition, with stateOpen or stateMissing.
func (m *Manager) openExisting(ctx context.Context, r Redrive) (*Partition, foundState, *apierror.Error) {
	p, found, failure := m.getVerified(ctx, r)
	if found == stateStale {
		// That one has ended, so a second attempt opens a new one.
		p, found, failure = m.getVerified(ctx, r)
	}
	if found == stateStale {
		return nil, 0, errNotLeader // after which the client asks again
	}
	return p, found, failure
}

// getVerified gets the group's Partition, and asks the coordinator about it. It fails if there is no such group.
func (m *Manager) getVerified(ctx context.Context, r Redrive) (*Partition, foundState, *apierror.Error) {
	p, failure := m.get(r.Group, r.Partition, byResume)
	if failure != nil {
		return nil, 0, failure
	}

	// A redrive is confirmed again by its write, and a check is not.
	maxAge := tick
	if r.CheckOnly {
		maxAge = 0
	}
	unconfirmed := p.Verify(maxAge).Wait(ctx)

	ended := p.Ended()
	switch {
	case ended == nil && unconfirmed == nil:
		return p, stateOpen, nil
	case ended == nil:
		return nil, 0, errNotOpen
	case ended != ErrDropped:
		return nil, 0, ended
	}

	missing := p.missing.Load()
	switch {
	case missing == nil:
		return nil, stateStale, nil
	case missing.Code == kerr.GroupIDNotFound.Code:
		return nil, 0, missing
	}
	return p, stateMissing, nil
}

// redriveWithoutState only tells which records are gone, as all are in a topic that was created again.
// The others are not queued either: a new state may begin after them.
func (p *Partition) redriveWithoutState(ctx context.Context, r Redrive) ([]tags.RedriveOutcome, *apierror.Error) {
	outcomes, failure := p.compareOriginals(ctx, p.groupReader(), r)
	if failure != nil {
		return nil, failure
	}

	for i := range outcomes {
		if outcomes[i] == intact {
			outcomes[i] = tags.NoGroupOffsets
		}
	}
	return outcomes, p.Confirm(ctx) // the log of a deposed leader lacks records
}

// requeue replaces each intact outcome by that of the state. The caller responds after the Ticket, even
// if nothing has changed: a record may be queued only in memory, by a request whose response was lost.
func (p *Partition) requeue(r Redrive, outcomes []tags.RedriveOutcome) (stored Ticket, _ *apierror.Error) {
	open := p.update(func(time.Time) {
		judge := p.state.Redrive
		if r.CheckOnly {
			judge = p.state.CheckRedrive
		}

		for i, o := range r.Originals {
			if outcomes[i] == intact {
				outcomes[i] = judge(o.Offset)
			}
		}

		if !r.CheckOnly && !planted.NoRedriveWait {
			stored = p.ticket()
		}
	})
	if !open {
		return stored, errNotLeader // after which the client asks again
	}
	return stored, nil
}

// groupReader returns a new reader that reads as the group does, for which an aborted record may not exist.
func (p *Partition) groupReader() *reader {
	return &reader{log: p.replica.Log(), memory: p.manager.memory, committed: p.manager.Configs.ShareGroup(p.group).ReadCommitted}
}

// compareOriginals returns the outcome of each Original, or intact. It does not take the Partition's
// lock, so workers go on while it reads.
func (p *Partition) compareOriginals(ctx context.Context, records *reader, r Redrive) ([]tags.RedriveOutcome, *apierror.Error) {
	ctx, cancel := context.WithDeadline(ctx, r.ReadUntil)
	defer cancel()

	outcomes := make([]tags.RedriveOutcome, len(r.Originals))
	for i, o := range r.Originals {
		// The first record is read in any case, so that a slow broker makes progress.
		if i > 0 && ctx.Err() != nil {
			outcomes[i] = tags.NotReadYet
			continue
		}

		outcome, err := records.compare(o)
		for errors.Is(err, routing.ErrLoading) && timeutil.Sleep(ctx, minRetry) {
			outcome, err = records.compare(o)
		}

		switch {
		case err == nil:
			outcomes[i] = outcome
		case errors.Is(err, log.ErrClosed):
			return nil, errNotLeader
		case errors.Is(err, routing.ErrLoading), errors.Is(err, log.ErrOffsetOutOfRange):
			// The download goes on, or the log's start has just moved.
			outcomes[i] = tags.NotReadYet
		default:
			p.warnLimited("a redrive cannot read a record", "offset", o.Offset, "err", err)
			outcomes[i] = tags.OriginalUnreadable
		}
	}
	return outcomes, nil
}

// compare returns intact if the log has a record at the Original's offset, with its hash if it has one.
func (r *reader) compare(o tags.Original) (tags.RedriveOutcome, error) {
	if o.Offset >= endOf(r.log, false) {
		return tags.OriginalGone, nil
	}
	if o.Offset >= endOf(r.log, r.committed) {
		// An open transaction may yet abort it.
		return tags.NotReadYet, nil
	}

	frame, err := r.record(o.Offset)
	if err != nil || frame == nil {
		return tags.OriginalGone, err
	}
	if len(o.Hash) == 0 {
		return intact, nil
	}

	records, err := segment.Records(frame, maxCopy)
	if err != nil {
		return tags.OriginalUnreadable, err
	}
	hash := tags.ContentHash(records[0].Key, records[0].Value)
	if !bytes.Equal(hash[:], o.Hash) {
		return tags.OriginalGone, nil
	}
	return intact, nil
}
