package host

import (
	"context"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// Partitions that were added to a topic are made as those of a new topic are (create.go), by the
// index of the record that added them. The leader of the metadata group announces them when all
// have leaders: all at once, so that producers spread their keys anew only once. That depends on
// nothing but the metadata and the gossip, so its successor goes on where it has stopped.

const (
	// announceInterval is how often partitions that are not announced are looked at.
	announceInterval = 20 * time.Millisecond
	// announcePatience is when they are announced though some have no leader. Their brokers may be
	// gone for good, and nobody can move or recover a partition that no tool shows.
	announcePatience = 5 * time.Minute
	// announceTimeout bounds how long the metadata group may take for one announcement.
	announceTimeout = 5 * time.Second
)

// announceLoop announces added partitions. It has no timer while there are none.
func (h *Host) announceLoop() {
	changed := make(chan struct{}, 1)
	defer h.meta.Watch(changed)()
	waiting := h.unannounced(nil)
	for {
		var again <-chan time.Time
		for id, since := range waiting {
			h.announceAdded(id, time.Since(since))
		}
		if len(waiting) > 0 {
			again = time.After(announceInterval)
		}
		select {
		case <-h.stop:
			return
		case <-again:
		case <-changed:
			waiting = h.unannounced(waiting)
		}
	}
}

// unannounced are the topics whose partitions this node has to announce, and since when.
func (h *Host) unannounced(before map[segment.TopicID]time.Time) map[segment.TopicID]time.Time {
	if leader, ok := h.meta.Leader(); !ok || leader != h.node.ID() {
		return nil
	}
	waiting := map[segment.TopicID]time.Time{}
	for topic := range h.meta.View().Topics() {
		if topic.Unannounced == 0 {
			continue
		}
		since, known := before[topic.ID]
		if !known {
			since = time.Now()
		}
		waiting[topic.ID] = since
	}
	return waiting
}

// announceAdded announces the new partitions of a topic, if it is time.
func (h *Host) announceAdded(id segment.TopicID, waited time.Duration) {
	topic, ok := h.meta.View().Topic(id)
	if !ok || topic.Unannounced == 0 {
		return
	}
	led := true
	for p := topic.Announced(); led && p < len(topic.Partitions); p++ {
		_, led = h.Leader(id, int32(p))
	}
	if !led && waited < announcePatience {
		return
	}
	ctx, cancel := context.WithTimeout(h.context, announceTimeout)
	defer cancel()
	switch _, _, err := h.meta.Change(ctx, &metadata.AnnouncePartitions{Topic: id, Count: int32(len(topic.Partitions))}); {
	case err != nil:
		h.logger.Debug("added partitions could not be announced yet", "topic", topic.Name, "err", err)
	case led:
		h.logger.Info("a topic has more partitions", "topic", topic.Name, "partitions", len(topic.Partitions))
	default:
		h.logger.Warn("a topic has more partitions, of which some have found no leader; see millrace cluster partitions --offline",
			"topic", topic.Name, "partitions", len(topic.Partitions))
	}
}

// mayBeNamesake reports whether a folder of this group may belong to another one. Recovered
// metadata may have forgotten an added partition, and added one of its number since: that this
// does without the replica says nothing about who else has its records.
func (h *Host) mayBeNamesake(topic *metadata.Topic, group transport.GroupID) bool {
	return topic.Created(group.Partition) != topic.Index && h.meta.MayBeRecovered()
}
