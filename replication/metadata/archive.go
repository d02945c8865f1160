package metadata

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/segment"
)

// Archive is where the cluster stands in its archive (docs/internals/archive.md).
type Archive struct {
	// Point is the number of the last published point, or 0, and Content its bytes in the store.
	Point   int64
	Content []byte
	// Index is the metadata index at which those last changed.
	Index uint64
	// Proposed is the content of the next point, until that is published.
	Proposed []byte
}

// ArchiveStart is the log start of a partition in a cluster with an archive.
type ArchiveStart struct {
	// Topic and Partition name the partition.
	Topic     segment.TopicID
	Partition int32
	// Start falls only after a log was rolled back. Unless Tiered, it is merely what DeleteRecords
	// has asked for.
	Start segment.Offset
	// Tiered says that the archive serves the offsets between Start and the local log.
	Tiered bool
}

const archiveStartSize = 16 + 4 + 8 + 1

func codeArchiveStart(c *coder, s *ArchiveStart) {
	c.fixed(s.Topic[:])
	code32(c, &s.Partition)
	code64(c, &s.Start)
	c.bool(&s.Tiered)
}

func startKey(topic segment.TopicID, partition int32) []byte {
	return binary.BigEndian.AppendUint32(topic[:], uint32(partition))
}

// Archive returns where the cluster stands in its archive.
func (v *View) Archive() Archive {
	if v.archive == nil {
		return Archive{}
	}
	return *v.archive
}

// HasArchive reports whether the cluster has begun an archive.
func (v *View) HasArchive() bool { return v.Archive().Index > 0 }

// ArchiveStart returns a partition's start, or the zero value.
func (v *View) ArchiveStart(topic segment.TopicID, partition int32) (s ArchiveStart) {
	if tableSize(v.starts) > 0 {
		s, _ = tableGet(v.starts, startKey(topic, partition))
	}
	return s
}

// Tiered reports whether the topic has remote.storage.enable=true.
func (t *Topic) Tiered() bool { return strings.EqualFold(t.Configs[protocol.TieredKey], "true") }

// ProposePoint fixes the content of the next point. Only the first proposal after a published point
// is accepted, which fences a deposed metadata leader.
//
//	u64 seen | u32 length, content
type ProposePoint struct {
	// Seen is the Archive.Index of the point before.
	Seen uint64
	// Content is the point's bytes in the store.
	Content []byte
}

func (*ProposePoint) number() number { return numberProposePoint }

func (p *ProposePoint) fields(c *coder) {
	code64(c, &p.Seen)
	c.bytes(&p.Content)
}

func (p *ProposePoint) apply(d *draft) Result {
	if d.TargetLevel() < archiveLevel {
		return reject(LevelTooLow, "an archive needs cluster level %d", archiveLevel)
	}
	if p.Seen != d.Archive().Index || len(d.Archive().Proposed) > 0 && !bytes.Equal(d.Archive().Proposed, p.Content) {
		return reject(ConfigsChanged, "another point was proposed meanwhile")
	}
	next := d.Archive()
	next.Proposed, d.archive = p.Content, &next
	return Result{}
}

// PublishPoint makes the brokers act on a point that the store has: the proposed one, or one that an
// operator has adopted.
//
//	u64 seen | i64 point | u32 length, content | u8 end | replaced, starts: each as in RaiseStarts
type PublishPoint struct {
	// Seen is the Archive.Index of the point before.
	Seen uint64
	// Point and Content become those of the Archive.
	Point   int64
	Content []byte
	// End leaves the cluster without an archive instead.
	End bool
	// Replaced are starts that are forgotten first, unless they have changed.
	Replaced []ArchiveStart
	// RaiseStarts has the starts that the point has changed.
	RaiseStarts
}

func (*PublishPoint) number() number { return numberPublishPoint }

func (p *PublishPoint) fields(c *coder) {
	code64(c, &p.Seen)
	code64(c, &p.Point)
	c.bytes(&p.Content)
	c.bool(&p.End)
	list(c, &p.Replaced, archiveStartSize, codeArchiveStart)
	p.RaiseStarts.fields(c)
}

func (p *PublishPoint) apply(d *draft) Result {
	if p.Seen != d.Archive().Index {
		return reject(ConfigsChanged, "another point was published meanwhile")
	}
	if !p.End {
		d.archive = &Archive{Point: p.Point, Content: p.Content, Index: d.index}
		for _, s := range p.Replaced {
			if d.ArchiveStart(s.Topic, s.Partition) == s {
				d.starts = tableRemove(d.starts, startKey(s.Topic, s.Partition))
			}
		}
		return p.RaiseStarts.apply(d)
	}
	for t := range d.Topics() {
		if t.Tiered() {
			return reject(Malformed, "topic %s is tiered, and needs the archive", t.Name)
		}
	}
	d.archive, d.starts = nil, table[ArchiveStart]{}
	return Result{}
}

// RaiseStarts raises log starts. It skips partitions that do not exist.
//
//	u32 n, n x (16 topic id, i32 partition, i64 start, u8 tiered)
type RaiseStarts struct {
	// Starts are the new starts. Tiered is ignored for a topic that no longer is.
	Starts []ArchiveStart
}

func (*RaiseStarts) number() number { return numberRaiseStarts }

func (r *RaiseStarts) fields(c *coder) { list(c, &r.Starts, archiveStartSize, codeArchiveStart) }

func (r *RaiseStarts) apply(d *draft) Result {
	if d.TargetLevel() < archiveLevel { // a snapshot of that level would lose them
		return reject(LevelTooLow, "an archive needs cluster level %d", archiveLevel)
	}
	for _, s := range r.Starts {
		if t, ok := d.Topic(s.Topic); ok && s.Partition >= 0 && int(s.Partition) < len(t.Partitions) {
			old := d.ArchiveStart(s.Topic, s.Partition)
			s.Start, s.Tiered = max(s.Start, old.Start), old.Tiered || s.Tiered && t.Tiered()
			d.starts = tablePut(d.starts, startKey(s.Topic, s.Partition), s)
		}
	}
	return Result{}
}

// dropStarts forgets the starts of a topic that is deleted or no longer tiered.
func (d *draft) dropStarts(t *Topic) {
	for i := 0; i < len(t.Partitions) && tableSize(d.starts) > 0; i++ {
		d.starts = tableRemove(d.starts, startKey(t.ID, int32(i)))
	}
}
