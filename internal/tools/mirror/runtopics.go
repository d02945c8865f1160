package mirror

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// syncTopics creates and updates the copies, and hands them to the copier.
func (r *Runner) syncTopics(ctx context.Context) error {
	s, err := r.m.survey(ctx)
	if err != nil {
		return err
	}
	if fault := r.survey.checkSameClusters(s); fault != nil {
		r.copier.Set(nil)
		return fault
	}
	r.forgetDeleted(s.target)
	if err := r.m.journal.load(ctx); err != nil {
		return err
	}

	s, err = r.createMissing(ctx, s)
	if err != nil {
		return err
	}
	s.checkRights()
	r.updateCopies(ctx, s)

	for _, t := range s.in(Stopped) {
		if r.hasBegun() && client.Retryable(t.Problem) {
			// The last survey stays, since the offsets must go on waiting for this topic.
			return t.Problem
		}
	}

	if err := r.recordRun(ctx, s); err != nil {
		return err
	}
	r.adopt(s)
	r.copier.Set(s.copies(!r.m.config.ownRetention()))
	return ctx.Err()
}

// updateCopies gives the copies their partitions and settings. One whose setting the target rejects
// still gets its records.
func (r *Runner) updateCopies(ctx context.Context, s *survey) {
	var mu sync.Mutex
	var rejected []*transfer.Error
	transfer.ForEach(s.in(Copy), func(t *Topic) {
		err := r.m.update(ctx, t)
		if !isRejectedSetting(err) {
			t.stop(transfer.AsError(err))
			return
		}

		mu.Lock()
		defer mu.Unlock()
		rejected = append(rejected, transfer.AsError(err).Advise("its records are still copied; choose a value with -c"))
	})

	slices.SortFunc(rejected, func(a, b *transfer.Error) int { return cmp.Compare(a.Error(), b.Error()) })
	r.report(ctx, "settings", firstOf(rejected))
}

// hasBegun reports whether the first survey is done, whose findings the plan has shown.
func (r *Runner) hasBegun() bool { return !r.surveyed.IsZero() }

// checkSameClusters fails if a later survey has found another cluster at one of the addresses.
func (s *survey) checkSameClusters(later *survey) *transfer.Error {
	isFirst := s.source.ID == ""
	if isFirst || s.source.ID == later.source.ID && s.target.ID == later.target.ID {
		return nil
	}
	return transfer.Problemf("an address now leads to another cluster: the source was %s and is %s, the target was %s and is %s",
		s.source.ID, later.source.ID, s.target.ID, later.target.ID).Advise("start the mirror again if that is meant")
}

// forgetDeleted takes the copies that were deleted on the target from the copier, and drops the
// offsets that were held for them.
func (r *Runner) forgetDeleted(target transfer.Listing) {
	var remaining []copier.Topic
	for _, t := range r.survey.copies(!r.m.config.ownRetention()) {
		now := target.Topics[t.Name]
		if now == nil || now.ID != r.survey.target.Topics[t.Name].ID {
			r.held = nil
			r.unwritten = nil
			delete(r.marks, t.Name)
			continue
		}
		remaining = append(remaining, t)
	}
	r.copier.Set(remaining)
}

// createMissing returns a survey that has read the keys of the new copies back.
func (r *Runner) createMissing(ctx context.Context, s *survey) (*survey, error) {
	missing := s.in(Missing)
	if len(missing) == 0 {
		return s, nil
	}
	transfer.ForEach(missing, func(t *Topic) {
		t.stop(transfer.AsError(r.m.target.CreateCopy(ctx, s.specOf(t, r.m.config.Replicas), false)))
	})

	faults := map[string]*transfer.Error{}
	for _, t := range missing {
		faults[t.Name] = t.Problem
		if t.Problem == nil && r.hasBegun() {
			r.m.notef("created topic %s", t.Name)
		}
	}

	s, err := r.m.survey(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range s.in(Missing) {
		t.stop(faults[t.Name])
	}

	created := slices.DeleteFunc(s.in(Copy), func(t *Topic) bool {
		_, wasMissing := faults[t.Name]
		return !wasMissing
	})
	return s, r.m.recordCreation(ctx, created)
}

// adopt makes a survey the current one.
func (r *Runner) adopt(s *survey) {
	since := map[string]time.Time{}
	for _, t := range s.topics {
		if first, known := r.since[t.Name]; known {
			since[t.Name] = first
			continue
		}

		since[t.Name] = time.Now()
		if t.State == Writable && r.hasBegun() {
			r.m.notef("the source's new topic %s is not copied, since the target has one of that name", t.Name)
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.survey = s
	r.since = since
	r.surveyed = time.Now()
}
