package webhook

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
)

// beginning is where a connector begins to read its topic.
type beginning int

const (
	atPosition beginning = iota
	atStart
	atEnd
	// positionLost does not begin: the end would skip records, and the start repeat all.
	positionLost
)

// sourceName is how the reports name the topic in which the connector has a position.
func sourceName(topic client.Topic) string { return topic.Name + " " + topic.ID }

// beginningIn is for a topic in which the group has no offset. lastSource is the sourceName of the
// connector's last position, and empty if it has had none.
func (w *webhook) beginningIn(topic client.Topic, lastSource string) beginning {
	lastName, _, _ := strings.Cut(lastSource, " ")

	switch {
	case w.awaitedTopic:
		// All its records are younger than the connector.
		return atStart
	case lastSource == sourceName(topic):
		return positionLost
	case lastName == topic.Name:
		// The topic was deleted and created again.
		return atStart
	case w.fromEnd:
		return atEnd
	}
	return atStart
}

// findBeginning fails if the connector has lost its position.
func (w *webhook) findBeginning(ctx context.Context, admin *client.Admin, topic client.Topic, lastSource string) (beginning, error) {
	committed, err := admin.Kadm().FetchOffsets(ctx, w.group())
	if err == nil {
		err = committed.Error()
	}

	err = client.Typed(err)
	if err != nil && !errors.Is(err, client.ErrUnknownGroup) {
		return 0, fmt.Errorf("fetch the offsets of group %s: %w", w.group(), err)
	}
	if len(committed[topic.Name]) > 0 {
		return atPosition, nil
	}

	found := w.beginningIn(topic, lastSource)
	if found == positionLost {
		return 0, fmt.Errorf("its position in topic %s has expired or was deleted; set one with: millrace group seek %s --topics %s --to @TIME; "+
			"or begin anew with: millrace connector delete %s", topic.Name, w.group(), topic.Name, w.name)
	}
	return found, nil
}

// ensurePosition commits a first position if there is none, so that whatever is produced once the connector
// is running is sent, also after a restart.
func (d *delivery) ensurePosition(ctx context.Context, topic client.Topic) error {
	found, err := d.findBeginning(ctx, d.client.Admin(), topic, d.env.PositionIn())
	if err != nil {
		return err
	}

	if found != atPosition {
		err := d.commitBeginning(ctx, found)
		if groupHasMembers(err) {
			// Another copy has been quicker, or has stayed in the group while the topic was created again.
			return nil
		}
		if err != nil {
			return fmt.Errorf("commit the first position of group %s: %w", d.group(), client.Typed(err))
		}
		d.env.Log.Info("the connector had no position in its topic, and has taken one", "topic", d.topic, "skips_earlier_records", found == atEnd)
	}

	d.awaitedTopic = false
	d.env.NotePosition(sourceName(topic))
	return nil
}

func (d *delivery) commitBeginning(ctx context.Context, found beginning) error {
	first := client.Start()
	if found == atEnd {
		first = client.End()
	}

	offsets, err := d.client.Offsets(ctx, d.topic, first)
	if err != nil {
		return err
	}

	var position kadm.Offsets
	for partition, offset := range offsets {
		position.Add(kadm.Offset{Topic: d.topic, Partition: partition, At: offset, LeaderEpoch: -1})
	}
	return d.client.Admin().Kadm().CommitAllOffsets(ctx, d.group(), position)
}

// groupHasMembers reports whether that is why a commit from outside the group was refused.
func groupHasMembers(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.RebalanceInProgress)
}
