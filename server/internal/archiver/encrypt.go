package archiver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication/metadata"
)

// This file has the steps of a round and of an upload that concern encryption. keys.go decides.

// firstKey tells the controller the ID of the first key in this broker's file, or "".
func (b *broker) firstKey(context.Context, bool) string { return b.keys.First().ID }

// pointOf is archive.PointOf, with this broker's store and keys.
func (b *broker) pointOf(number int64, content []byte) (archive.Point, error) {
	point, err := archive.PointOf(b.store, b.Host.ClusterID(), number, content)
	return point.WithKeys(b.keys), err
}

// publishedKey returns the ID of the key of the cluster's last point, or "".
func publishedKey(view *metadata.View) string {
	at := view.Archive()
	point, _ := archive.PointOf(nil, "", at.Point, at.Content) // a round reports that
	return point.Key()
}

// allowsEncryption fails while an earlier release may run, which cannot read an encrypted point.
func allowsEncryption(view *metadata.View) error {
	return view.Require(metadata.EncryptedArchiveLevel, "an encrypted archive")
}

// chooseKey carries out planKey, and returns the base with the data keys of the round.
func (r *round) chooseKey(ctx context.Context) (archive.Point, error) {
	c := r.controller
	facts := keyFacts{begun: r.base.Number > 0, inUse: r.base.Key(), wanted: c.keys.First().ID, levelErr: allowsEncryption(r.view)}
	facts.brokers = c.allBrokers(r.view)
	if facts.needsFirstKeys() {
		facts.firstKeys = c.firstKeys.AskAll(ctx, metadataTimeout, true)
	}

	plan, err := planKey(facts)
	if err != nil {
		return archive.Point{}, err
	}

	r.outcome.encryptionProblem = plan.waiting
	r.rotates = plan.rotates
	if plan.rotates {
		return r.base.Rotated()
	}
	return r.base.Point, nil
}

// allBrokers returns the registered brokers, and the founders of a new cluster that have yet to register.
func (b *broker) allBrokers(view *metadata.View) []metadata.NodeID {
	nodes := b.Host.Health().Voters()
	for registered := range view.Brokers() {
		nodes = append(nodes, registered.Node)
	}

	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// trackClear makes the next round replace the clear packs, and notes in the root which earlier points have
// clear objects.
func (r *round) trackClear(context.Context) error {
	if r.envelope.Key == "" {
		return nil
	}

	root := &r.next.root
	r.next.orderChunks(root.NewestClearPack())
	root.ClearPoints = clearPoints(clearFacts{
		base:         r.base.root.ClearPoints,
		baseWasClear: r.base.isClear(),
		next:         archive.ClearPoints{Next: r.base.Number + 1, Time: r.at.UTC()},
		nextIsClear:  root.HasClear(),
		keptFrom:     r.controller.keptFrom.Load(),
	})
	return nil
}

// isClear reports whether the point needs a clear object, be that only its root.
func (p *published) isClear() bool {
	return p.Number > 0 && (!p.Encrypted() || p.root.HasClear())
}

// withEnvelope returns the root as the base of a round with these data keys.
func (p *published) withEnvelope(e archive.Envelope) (*published, error) {
	point, err := p.WithEnvelope(e)
	if err != nil {
		return nil, err
	}

	base := *p
	base.Point = point
	return &base, nil
}

// sealClearChunks rewrites clear chunks in what is left of the time for reading. It comes after the new
// records, and its failure does not keep those out of the point.
func (u *upload) sealClearChunks(ctx context.Context, jobs []*job) {
	if !u.base.Encrypted() {
		return
	}

	var group errgroup.Group
	group.SetLimit(parallelUploads)
	for _, j := range jobs {
		// In the other states a full copy is about to replace chunks.
		if j.entry.State() == archive.Appending && j.entry.HasClearChunks() {
			group.Go(func() error { return j.sealClearChunks(ctx) })
		}
	}
	u.sealingFailure = group.Wait()
}

func (j *job) sealClearChunks(ctx context.Context) error {
	u := j.upload
	if u.reading.Err() != nil {
		return nil
	}

	err := u.writer.SealChunks(ctx, &j.entry, func(bytes int64) bool {
		return u.throttle.take(u.reading, j.topic, bytes, u.copyRate)
	})
	if err != nil {
		return fmt.Errorf("%s-%d keeps a chunk that is not encrypted: %w; if the object is lost, pass its records with: millrace topic trim",
			j.topic.Name, j.report.ID.Partition, err)
	}
	return nil
}

// encryptionProblem returns uploadResponse.EncryptionProblem, once the jobs have ended.
func (u *upload) encryptionProblem() string {
	own := u.broker.keys.First().ID
	switch {
	case u.sealingFailure != nil:
		return u.sealingFailure.Error()
	case own != "" && own != u.base.Key():
		// A controller that has the key in use does not ask the others for theirs.
		return notInUse(own, fmt.Sprintf("%s, and the metadata leader has %s", mustBeFirst, nameKey(u.base.Key())))
	}
	return ""
}

// adoptedBase returns the base of an adopted point, which follows the store's last. found is the newest
// readable point, or has the number 0. The point is encrypted if that one is, or if the cluster's was.
func (c *controller) adoptedBase(last, found archive.Point, view *metadata.View) (archive.Point, error) {
	switch {
	case found.Encrypted():
		base, err := last.WithEnvelope(found.Envelope())
		return base, cmp.Or(allowsEncryption(view), err)
	case publishedKey(view) != "":
		return last.Rotated()
	}
	return last, nil
}

// checkKeyForAdoption fails if an adoption by this broker would end the encryption.
func (c *controller) checkKeyForAdoption(view *metadata.View) error {
	if key := publishedKey(view); key != "" && !c.keys.Given() {
		return fmt.Errorf("%w with key %s, and the metadata leader has no --archive-key-file; give all brokers the file", archive.ErrKey, key)
	}
	return nil
}

// noteClearPoints marks an adopted root whose predecessors may be clear.
func noteClearPoints(root *archive.Root, base, found archive.Point, now time.Time) {
	if base.Encrypted() && !found.Encrypted() {
		root.ClearPoints = archive.ClearPoints{Next: base.Number + 1, Time: now.UTC()}
	}
}
