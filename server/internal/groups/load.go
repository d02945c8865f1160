package groups

import (
	"bytes"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/consumergroup"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// image is the state of a partition during a load. The last record of each key wins, and group
// metadata and committed offsets are independent of each other.
type image struct {
	groups    map[string]kmsg.GroupMetadataValue
	consumers consumergroup.Image
	shares    sharegroup.Image
	offsets   map[string]map[topicPartition]offsetEntry
	pending   pendingOffsets
	skipped   int // records of other group protocols, or with a corrupt key
	corrupt   int // records with a corrupt value
}

func newImage() image {
	return image{consumers: consumergroup.Image{}, shares: sharegroup.Image{}, groups: map[string]kmsg.GroupMetadataValue{}, offsets: map[string]map[topicPartition]offsetEntry{}}
}

// Replay implements coordinator.StateMachine.
func (s *shard) Replay(h segment.Header, r segment.Record) {
	if h.Attributes.Transactional() {
		s.image.applyTransactional(h, r)
	} else {
		s.image.apply(r)
	}
}

// Loaded implements coordinator.StateMachine.
func (s *shard) Loaded(records int, start time.Time) {
	img := s.image
	s.image = newImage()
	s.install(&img)
	tell := s.Logger().Info
	if len(s.groups) == 0 { // most have none, at each start
		tell = s.Logger().Debug
	}
	tell("coordinator loaded", "groups", len(s.groups), "records", records, "took", s.c.cfg.Now().Sub(start))
	if img.skipped+img.corrupt > 0 {
		s.Logger().Warn("records in the offsets log that cannot be read", "skipped", img.skipped, "damaged", img.corrupt)
	}
}

// apply adds one record, and never fails. It keeps an offset whose value cannot be decoded as
// corrupt, so that a fetch gets an error. "No committed offset" would make a consumer start over.
func (img *image) apply(r segment.Record) {
	key, err := decodeKey(r.Key)
	if err != nil {
		img.skipped++
		return
	}
	switch key.version {
	case offsetKeyV0, offsetKeyV1:
		img.applyOffset(key, r)
	case groupKeyV2:
		img.applyGroup(key, r)
	default:
		img.applyOtherKind(r)
	}
}

func (img *image) applyOtherKind(r segment.Record) {
	known, corrupt := img.shares.Apply(r)
	if !known {
		known, corrupt = img.consumers.Apply(r)
	}
	if !known {
		img.skipped++
	} else if corrupt {
		img.corrupt++
	}
}

// applyGroup keeps a group's last metadata. If that is corrupt the group has no members, which
// loses nothing: they join again.
func (img *image) applyGroup(key recordKey, r segment.Record) {
	delete(img.groups, key.group)
	if r.Value == nil {
		return
	}
	v, err := decodeGroup(bytes.Clone(r.Value)) // v refers to the bytes
	if err != nil {
		img.corrupt++
		return
	}
	img.groups[key.group] = v
}

// install creates the groups of an image. Members keep their generation, so that a group continues
// without a rebalance; their sessions start now.
func (s *shard) install(img *image) {
	s.groups = make(map[string]*group, max(len(img.groups), len(img.offsets)))
	s.installOffsets(img)
	s.consumers = s.c.consumers.NewShard(s.Shard)
	if s.c.servesConsumerGroups() {
		for id, stored := range img.consumers {
			s.group(id, true).restoreConsumer(stored)
			delete(img.groups, id)
		}
	}
	if s.c.cfg.Share.View != nil {
		for id, stored := range img.shares {
			s.group(id, true).attachShare(stored)
		}
	}
	for id, v := range img.groups {
		s.group(id, true).restore(v)
	}
	s.forgetDeleted()
}
