package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// roundsPerSurvey is how many copies of the offsets there are for one of the settings and ACLs.
const roundsPerSurvey = 6

// Runner keeps the target up to date.
type Runner struct {
	m      *Mirror
	copier *copier.Copier

	surveyed  time.Time
	acls      bool                    // they are still copied
	aclNotes  []string                // of their last copy
	principal string                  // on the target, once a run with --acls has asked for it
	held      *heldOffsets            // nil while none wait
	unwritten *heldOffsets            // the last round's, until the groups have those or provisional ones
	waiting   map[partition]time.Time // since when
	told      map[string]bool         // the problems of topics and partitions that the user knows
	// positionDenied is set once the user knows that the source denies the commits of the position.
	positionDenied bool

	erasures, stoppedErasures *erasureFollower
	// marks say how far the copies have erased, by name, and committedMarks are those that the source has.
	marks, committedMarks map[string]erasure.CopyMark
	marked                time.Time // that of the survey at which they were last asked for anew

	mu       sync.Mutex // guards the following for Stats; only Run writes them
	survey   *survey
	since    map[string]time.Time // when the run first saw each topic
	offsets  time.Time            // when the offsets that were written last were read
	failures map[string]string    // by task, what the user was told last
}

// NewRunner returns a Runner for one call of Run.
func (m *Mirror) NewRunner() *Runner {
	r := &Runner{m: m, acls: m.config.ACLs, survey: &survey{}, offsets: time.Now(), failures: map[string]string{}}
	r.erasures = m.newErasureFollower()
	r.stoppedErasures = m.newErasureFollower()

	config := m.copierConfig()
	config.BeforeGap = func(ctx context.Context, p partition, targetEnd, sourceStart int64) error {
		return m.recordGap(ctx, r.currentSurvey(), p, targetEnd, sourceStart)
	}
	r.copier = copier.New(config)
	return r
}

// currentSurvey is for other goroutines than that of Run.
func (r *Runner) currentSurvey() *survey {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.survey
}

// start runs a copier until stop is called.
func start(ctx context.Context, c *copier.Copier) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(ctx) }) // its error is ctx's
	return func() { cancel(); running.Wait() }
}

var errAllPromoted = errors.New("all topics are promoted")

// Run follows the source until ctx ends, or returns nil when all copies are promoted. It fails only
// if it cannot begin; after that it notes what goes wrong, and tries again.
func (r *Runner) Run(ctx context.Context) error {
	if err := r.m.schemas.Do(ctx); err != nil {
		return err
	}
	r.m.reserveIDs(ctx)

	stopCopier := start(ctx, r.copier)
	defer stopCopier()

	if err := r.syncTopics(ctx); err != nil {
		return err
	}
	if err := r.survey.whyNothingToCopy(); err != nil {
		return err
	}
	if err := r.syncAccess(ctx); err != nil {
		return err
	}

	r.syncPosition(ctx)
	return r.follow(ctx)
}

// follow begins a round when one is due, and writes its offsets once their records are copied.
func (r *Runner) follow(ctx context.Context) error {
	nextRound := time.Now()
	for timeutil.Sleep(ctx, r.m.tick) {
		if !time.Now().Before(nextRound) {
			nextRound = time.Now().Add(r.m.round)
			err := r.round(ctx)
			if errors.Is(err, errAllPromoted) {
				return nil
			}

			r.report(ctx, "topics", err)
			if err == nil {
				r.report(ctx, "schemas", r.m.schemas.Do(ctx))
				r.recordWaits(ctx)
				r.syncErasures(ctx)
			}
		}

		progress := r.copier.Progress()
		r.reportPartitions(progress)
		r.syncOffsets(ctx, progress)
	}
	return ctx.Err()
}

// syncOffsets writes the held offsets once their records are copied, and provisional ones if that takes long.
func (r *Runner) syncOffsets(ctx context.Context, progress map[partition]copier.Progress) {
	if r.held != nil {
		r.held.dropStopped(progress)
		if r.held.ready(progress) {
			r.report(ctx, "offsets", r.writeHeld(ctx))
		}
	}

	// A mirror that keeps up has written the source's offsets by then.
	patience := r.m.round / 5
	if r.unwritten == nil || time.Since(r.unwritten.read) < patience {
		return
	}

	fault := r.unwritten.fault
	err := cmp.Or(r.writeProvisional(ctx, progress), fault)
	if err != nil {
		// Only the source's offsets end a failure of this task.
		r.report(ctx, "offsets", err)
	}
}

// round reads the groups' offsets, then looks for new topics, and then reads the high watermarks, so
// that those cover all that was written before the offsets.
func (r *Runner) round(ctx context.Context) error {
	// This needs no source, which is gone after a promotion that accepts loss.
	target, err := r.m.target.Describe(ctx, r.m.selection.Selects, protocol.ImportSourceKey)
	if err != nil {
		return err
	}
	if r.survey.allPromoted(target) {
		return errAllPromoted
	}

	offsets := &heldOffsets{read: time.Now()}
	offsets.groups, offsets.fault = r.m.sourceGroups(ctx, r.survey.in(Copy))
	r.unwritten = offsets
	earlierOnesWait := r.held != nil

	source, err := r.m.source.List(ctx, r.m.selection.Selects)
	if err != nil {
		return err
	}
	if r.needsSurvey(source, target) {
		if err := r.resurvey(ctx); err != nil {
			return err
		}
	}

	if earlierOnesWait || len(r.survey.in(Missing)) > 0 {
		// A missing topic may have the groups' output.
		return nil
	}
	return r.hold(ctx, offsets)
}

// needsSurvey reports whether topics have changed since the last survey, or the next one is due.
func (r *Runner) needsSurvey(source, target transfer.Listing) bool {
	promoted, _ := r.survey.promoted(target)
	changed := promoted > 0 || !sameTopics(source, r.survey.source) || !sameTopics(target, r.survey.target)
	return changed || time.Since(r.surveyed) >= roundsPerSurvey*r.m.round
}

// resurvey brings topics, settings and ACLs up to date.
func (r *Runner) resurvey(ctx context.Context) error {
	last := r.survey
	if err := r.syncTopics(ctx); err != nil {
		return err
	}
	if last.allPromoted(r.survey.target) && len(r.survey.in(Copy, Missing)) == 0 {
		return errAllPromoted
	}

	r.report(ctx, "acls", r.syncAccess(ctx))
	r.syncPosition(ctx)
	return nil
}

// hold keeps the offsets until the target has reached the source's present high watermarks.
func (r *Runner) hold(ctx context.Context, offsets *heldOffsets) error {
	running := r.copier.Progress()
	maps.DeleteFunc(running, func(_ partition, p copier.Progress) bool { return p.Stopped != nil })

	ends, err := r.m.source.Offsets(ctx, ops.HighWatermark, transfer.SortedPartitions(running)...)
	if err != nil {
		return err
	}
	offsets.ends = ends
	r.held = offsets
	return nil
}

// promoted counts the survey's copies that a later listing of the target shows promoted, and the rest.
func (s *survey) promoted(target transfer.Listing) (promoted, left int) {
	for _, t := range s.in(Missing, Copy, Stopped) {
		now := target.Topics[t.Name]
		isWritable := now != nil && now.Fault == nil && now.Values[protocol.ImportSourceKey] == ""
		if t.CopyOf != "" && isWritable {
			promoted++
		} else {
			left++
		}
	}
	return promoted, left
}

// allPromoted reports whether a later listing of the target leaves nothing of the survey to copy.
func (s *survey) allPromoted(target transfer.Listing) bool {
	promoted, left := s.promoted(target)
	return promoted > 0 && left == 0
}

// sameTopics reports whether two listings have the same cluster, topics and numbers of partitions.
func sameTopics(l, other transfer.Listing) bool {
	return l.ID == other.ID && maps.EqualFunc(l.Topics, other.Topics, func(a, b *transfer.Listed) bool { return a.ID == b.ID && a.Partitions == b.Partitions })
}

// writeHeld gives the groups the offsets that were held, and reports those with a conflict.
func (r *Runner) writeHeld(ctx context.Context) error {
	held := r.held
	r.held = nil

	plan, readErr := r.m.planOffsets(ctx, r.survey.in(Copy), held.groups, held.ends)
	writeErr := r.m.writeOffsets(ctx, plan)
	if err := cmp.Or(readErr, writeErr, held.fault); err != nil {
		return err
	}

	conflict := firstOf(plan.conflicts())
	r.report(ctx, "groups", conflict)
	if held == r.unwritten && conflict == nil {
		// Each group has the newest offsets.
		r.unwritten = nil
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.offsets = held.read
	return nil
}

// firstOf returns the first problem, or nil.
func firstOf(problems []*transfer.Error) error {
	if len(problems) == 0 {
		return nil
	}
	return problems[0]
}

// syncAccess makes the ACLs and quotas equal, until a topic is writable on the target.
func (r *Runner) syncAccess(ctx context.Context) error {
	if !r.acls {
		return nil
	}
	a, err := r.m.planAccess(ctx, r.survey)
	if err != nil {
		return err
	}
	r.acls = len(r.survey.in(Writable)) == 0

	isFirst := r.aclNotes == nil // the plan has shown its notes
	for _, note := range a.Notes {
		if !isFirst && !slices.Contains(r.aclNotes, note) {
			r.m.notef("%s", note)
		}
	}
	r.aclNotes = a.Notes

	// A user who may copy ACLs need not be the superuser that these need. That must not stop the rest.
	r.report(ctx, "revocations", r.m.revoke(ctx, a.Revoke))
	r.report(ctx, "users", r.m.applyUsers(ctx, &a.UserChanges))
	return r.m.applyAccess(ctx, a)
}
