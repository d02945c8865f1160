// Package follow gives an Iceberg table the columns of a captured table, and the query for its current rows.
//
// It reads what package captured describes (capture.go). A description counts once the table has all records from
// before it, or a backfill would hide the rows of partitions that are read later. Each commit stores how far that
// has come (state.go).
package follow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/captured"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/rows"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

const (
	// viewSubject is that of the warning or the note about the view.
	viewSubject = "view"
	// lookupTimeout bounds a request for a topic's ends.
	lookupTimeout = 5 * time.Second
)

// Options say which table follows which.
type Options struct {
	Captured captured.Ref
	// Name is the table's in the catalog, and Location is where readers open it without one.
	Name     string
	Location string
	// Pause is the least time between two descriptions, each of which takes a commit.
	Pause   time.Duration
	Cluster *client.Client
	Env     *connector.Env
}

// Follower works for one writer. Only Read runs in another goroutine.
type Follower struct {
	Options
	updates chan source.Update
	capture capture
	// topicID is that of the position topic which Read has found. It is set before the first update.
	topicID string

	converter *rows.Converter
	state     state
	// views are those of the state's description. If there are none, viewErr may say why.
	views   connectorstatus.Views
	viewErr error

	// awaited is nil unless a description waits for its records. awaitedAt is when the last one began to.
	awaited   *awaited
	awaitedAt time.Time
}

type awaited struct {
	description captured.Description
	ends        map[int32]int64
}

// New returns a follower that has read nothing yet.
func New(o Options) *Follower {
	return &Follower{Options: o, updates: make(chan source.Update), capture: capture{Ref: o.Captured}}
}

func (f *Follower) positionTopic() string { return connectorstatus.PositionTopic(f.Captured.Connector) }

// Read reads the capturing connector's position topic until ctx ends or it fails.
func (f *Follower) Read(ctx context.Context) error {
	topic, err := source.Describe(ctx, f.Cluster, f.positionTopic())
	if err == nil {
		f.topicID = topic.ID
		err = source.Read(ctx, f.Cluster, table.Position{Topic: topic.Name, TopicID: topic.ID}, f.updates)
	}

	if connector.IsClusterOutage(err) {
		return err
	}

	// The cause may advise a new location. That is not needed, since each attempt reads this topic from its start.
	f.Env.Log.Debug("the capture's position is no longer read", "err", err)
	return f.waiting()
}

func (f *Follower) waiting() error {
	const text = "the columns of %s are not known yet; the connector %s stores them in %s once it runs with this release"
	return connector.Transient(fmt.Errorf(text, f.Captured.Table, f.Captured.Connector, f.positionTopic()))
}

// Resume goes on from a table's position, once all that the capturing connector has stored is read.
func (f *Follower) Resume(ctx context.Context, from table.Position, converter *rows.Converter) error {
	if err := json.Unmarshal([]byte(from.Followed), &f.state); err != nil {
		return fmt.Errorf("the table's property millrace.followed is damaged: %w; choose an empty location", err)
	}

	f.converter = converter
	f.makeView()
	f.Show()
	return f.readToEnd(ctx)
}

// readToEnd takes all that the position topic has now. It waits for an open transaction, whose records another
// topic may already show.
func (f *Follower) readToEnd(ctx context.Context) error {
	ends, err := f.endsOf(ctx, f.positionTopic())
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		// The capturing connector has not created the topic yet.
		return f.waiting()
	}
	if err != nil {
		return err
	}

	for f.capture.next < ends[0] {
		select {
		case update := <-f.updates:
			if err := f.take(update); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	if f.capture.description.Columns == nil {
		return f.waiting()
	}
	return nil
}

// readArrived takes what Read has ready.
func (f *Follower) readArrived() error {
	for {
		select {
		case update := <-f.updates:
			if err := f.take(update); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

func (f *Follower) take(update source.Update) error {
	if update.Outage != nil {
		return connector.Transient(fmt.Errorf("%s: %w", f.positionTopic(), update.Outage))
	}
	return f.capture.take(update)
}

// endsOf returns the end of each partition, also past open transactions.
func (f *Follower) endsOf(ctx context.Context, topic string) (map[int32]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	ends := ops.OffsetsOfTopic(ctx, f.Cluster.Kgo(), ops.HighWatermark, topic)
	if ends.Err != nil {
		return nil, connector.Transient(fmt.Errorf("find the end of %s, which the connector %s writes: %w", topic, f.Captured.Connector, ends.Err))
	}
	return ends.Found, nil
}

// Prepare returns once [Follower.ReaderAt] knows the records of an update.
func (f *Follower) Prepare(ctx context.Context, update source.Update) error {
	if err := f.readArrived(); err != nil {
		return err
	}

	f.state.noteMissedDeletes(update.MissedDeletes)

	var newest captured.Clock
	for _, page := range update.Pages {
		newest = max(newest, f.state.notePage(page, time.Now()))
	}

	if newest <= f.capture.clock {
		return nil
	}

	err := f.readToEnd(ctx)
	if err != nil || newest <= f.capture.clock {
		return err
	}
	return f.checkSameTopic(ctx)
}

// checkSameTopic fails if the capturing connector was deleted, and has made its position topic anew. Read
// notices that only later, and the new records would meanwhile be read with the old columns.
func (f *Follower) checkSameTopic(ctx context.Context) error {
	topic, err := source.Describe(ctx, f.Cluster, f.positionTopic())
	if connector.IsClusterOutage(err) {
		return err
	}
	if err != nil || topic.ID != f.topicID {
		return f.waiting()
	}
	return nil
}

// ReaderAt is for [rows.Options].
func (f *Follower) ReaderAt(timestamp time.Time) typed.Reader { return f.capture.readerAt(timestamp) }

// Advance adopts a new description if the table has been read far enough for it. The caller then commits at once,
// with a row for each of the markers.
func (f *Follower) Advance(ctx context.Context, read table.Position) (isAdopted bool, markers []*kgo.Record) {
	if f.hasNewDescription() {
		ends, err := f.endsOf(ctx, read.Topic)
		f.awaitedAt = time.Now()
		if err != nil {
			// The writer reports a partition that is away, and goes on with the others.
			return false, nil
		}
		f.awaited = &awaited{description: f.capture.description, ends: ends}
	}

	if f.awaited == nil || !f.awaited.isReached(read) {
		return false, nil
	}

	version := f.state.outdateViews(f.awaited.description.Columns, time.Now())
	if version != nil {
		markers = append(markers, version)
	}

	reset := f.state.adopt(f.awaited.description)
	if reset != nil {
		markers = append(markers, reset)
	}

	f.awaited = nil
	f.makeView()
	return true, markers
}

func (f *Follower) hasNewDescription() bool {
	if f.awaited != nil || time.Since(f.awaitedAt) < f.Pause {
		return false
	}
	return !reflect.DeepEqual(f.capture.description, f.state.Description)
}

func (a *awaited) isReached(read table.Position) bool {
	for partition, end := range a.ends {
		if read.Offsets[partition] < end {
			return false
		}
	}
	return true
}

// makeView gives the schema the description's columns, and sets the views.
func (f *Follower) makeView() {
	present := f.state.Description.Columns
	stored, err := f.converter.AddCaptured(present)

	f.views = connectorstatus.Views{}
	f.viewErr = err
	if len(stored) > 0 {
		f.views.View = view(f.Location, f.state.ViewVersion, present, stored)
		f.views.StandardView = standardView(f.Name, f.state.ViewVersion, present, stored)
	}
}

// NoteBadRow takes a record that has become a row with kafka_error.
func (f *Follower) NoteBadRow(record *kgo.Record) {
	f.state.noteMismatch(unfitValue, captured.ClockOf(record.Timestamp))
}

// Stored returns the [table.Position.Followed] of the next commit.
func (f *Follower) Stored() string { return f.state.encode() }

// Show shows the view, and why it may differ from the captured table. It is not called between an adoption and
// its commit.
func (f *Follower) Show() {
	name := f.Captured.Table
	adopted, latest := f.state.Description, f.capture.description
	mismatch := cmp.Or(adopted.Mismatch, latest.Mismatch, f.state.Mismatch)
	noticed := mismatch.NoticedAt.Time().Format(time.RFC3339)

	switch {
	case f.viewErr != nil:
		f.Env.Warn(viewSubject, fmt.Sprintf("there is no view of %s: %v; or use exclude_columns, and then %s", name, f.viewErr, f.backfill()))
	case mismatch.Reason != "":
		f.Env.Warn(viewSubject, fmt.Sprintf("the view may be wrong, as noticed at %s: %s %s; %s", noticed, name, mismatch.Reason, f.remedy()))
	case adopted.NeedsSnapshot || latest.NeedsSnapshot:
		f.Env.Note(viewSubject, "the view is complete once the snapshot of "+name+" has ended")
	default:
		f.Env.ClearWarning(viewSubject)
	}

	shown := f.views
	if shown.View != "" && mismatch.Reason != "" {
		// A stopped connector still shows its view, but no warnings.
		doubt := "\n/* This may be wrong until a backfill, as noticed at " + noticed + ". */"
		shown.View += doubt
		shown.StandardView += doubt
	}
	f.Env.SetViews(shown)
}

func (f *Follower) remedy() string {
	latest := f.capture.description
	isRepairUnread := latest.Mismatch.Reason == "" && latest.ObsoleteBefore > f.state.Description.ObsoleteBefore
	if latest.NeedsSnapshot || isRepairUnread {
		return "use the view that describe prints now, and wait for the snapshot that is under way"
	}
	return "use the view that describe prints now, and " + f.backfill()
}

func (f *Follower) backfill() string {
	return fmt.Sprintf("run: millrace connector backfill -f FILE %s %s", f.Captured.Connector, rules.ShellWord(f.Captured.Table))
}

// Close takes the warning back, which this instance no longer keeps up to date.
func (f *Follower) Close() { f.Env.ClearWarning(viewSubject) }
