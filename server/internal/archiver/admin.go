package archiver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// nameReserved is how long the name of a deleted topic is not created automatically, from the first
	// point without the topic on.
	nameReserved = 15 * time.Minute
	// rootWait bounds how long a request waits for the newest root.
	rootWait = 2 * time.Second
)

// Admin serves the clients' requests that concern the archive: its status, and the deletion and
// automatic creation of topics. It is safe for concurrent use.
type Admin struct {
	archiver *Archiver
	peers    *peers
	deleter  *deleter
}

// NewAdmin returns an Admin that must be attached before it gets a request.
func NewAdmin(a *Archiver) *Admin { return &Admin{archiver: a} }

// Attach registers the RPCs, between the Archiver's own Attach and its Run. lastTerm returns a topic's
// metadata.DeleteTopic.LastTerm.
func (a *Admin) Attach(lastTerm func(*metadata.Topic) uint64) {
	b := a.archiver.broker
	a.peers = newPeers(b)
	completed := newCompletedDeletions(a.peers)
	a.archiver.controller.completed = completed

	a.deleter = &deleter{
		broker:    b,
		peers:     a.peers,
		progress:  relay.Register(b.Relay, "archive-progress", a.archiver.controller.serveProgress),
		lastTerm:  lastTerm,
		completed: completed,
	}
}

// Run works until the broker stops. Unlike Archiver.Run, it also does so without an archive.
func (a *Admin) Run() {
	var work sync.WaitGroup
	work.Go(a.deleter.watchFences)
	work.Go(a.archiver.warnIfStartedWithoutStore)
	work.Wait()
}

// Ask is Archiver.Ask. It also has a status while only other brokers have --archive, and no point is
// published yet.
func (a *Admin) Ask(ctx context.Context, r Request) (*tags.ArchiveStatus, error) {
	if a.archiver.expected() {
		return a.askWithURL(ctx, r)
	}

	status := a.archiver.monitor.status()
	status.Age = 0 // nothing was expected of this broker so far
	responses := a.peers.ask(ctx, 0)
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		if url := responses[node].URL; url != "" {
			status.URL = url
		} else {
			status.Problems = append(status.Problems, fmt.Sprintf("broker %d was started without --archive; the archive needs the flag on all brokers", node))
		}
	}

	switch {
	case status.URL == "":
		return nil, nil
	case r.Adopt:
		return nil, errors.New("the archive has not begun, so there is nothing to adopt; start all brokers with --archive")
	}
	return status, nil
}

// askWithURL is Archiver.Ask. On a broker without --archive, the status has the URL of another.
func (a *Admin) askWithURL(ctx context.Context, r Request) (*tags.ArchiveStatus, error) {
	status, err := a.archiver.Ask(ctx, r)
	if status != nil && status.URL == "" {
		status.URL = a.peers.findURL(ctx)
	}
	return status, err
}

// Protects reports whether a topic must be deleted by DeleteTopics.
func (a *Admin) Protects(view *metadata.View, t *metadata.Topic) bool {
	if t.Fenced() {
		return true
	}

	return a.archiver.expected() && a.archiver.Configs.At(view).Archived(t)
}

// DeleteTopics ends the writes to some topics, waits for a point with all their records, and deletes
// them. It returns a result for each. ctx must have a deadline.
func (a *Admin) DeleteTopics(ctx context.Context, topics []*metadata.Topic, accepted tags.Loss) []Deletion {
	return a.deleter.deleteAll(ctx, topics, accepted)
}

// Reserves reports whether the name of a topic that does not exist is kept free for a restore.
func (a *Admin) Reserves(ctx context.Context, name string) bool {
	view := a.archiver.view()
	if !view.HasArchive() {
		return false
	}

	// The deletion's own point may be the first with the topic.
	last := a.newestRoot(ctx, view)

	// A broker that has not compared clocks gets the zero time, and so reserves every such name.
	reached, _ := a.archiver.Host.Clock().Reached()
	since := reached.Add(-min(nameReserved, a.archiver.settings().Keep))
	return last != nil && hadTopic(last.root, name, since)
}

// newestRoot returns the root that a view has published. While the store is down it returns an older one, or nil.
func (a *Admin) newestRoot(ctx context.Context, view *metadata.View) *published {
	catalog := a.archiver.catalog
	if last, _ := catalog.current(); last == nil || last.index < view.Archive().Index {
		ctx, cancel := context.WithTimeout(ctx, rootWait)
		defer cancel()
		_, _ = catalog.load(ctx) // a round reports the error
	}

	last, _ := catalog.current()
	return last
}

// hadTopic reports whether a root has a topic of some name, or has lost it after a time.
func hadTopic(root archive.Root, name string, since time.Time) bool {
	present := slices.ContainsFunc(root.Topics, func(t archive.Name) bool { return t.Topic == name })
	deleted := slices.ContainsFunc(root.Deleted, func(d archive.Deleted) bool { return d.Topic == name && d.Noticed.After(since) })
	return present || deleted
}
