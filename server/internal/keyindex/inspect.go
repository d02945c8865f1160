package keyindex

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
)

// maxRecords bounds the memory of a Check. A batch of 1 MiB has fewer unless it is compressed.
const maxRecords = 200_000

// directives are the headers of one record that the broker acts on.
type directives struct {
	expect, at, after, key []byte
	unknown                []byte // a name that begins with millrace.deliver.
	malformed              []byte // the name of one that is null or repeated
	otherBytes             int    // about the size of the other headers
}

func (d *directives) note(key, value []byte) {
	var field *[]byte
	switch string(key) {
	case protocol.HeaderExpect:
		field = &d.expect
	case protocol.HeaderDeliverAt:
		field = &d.at
	case protocol.HeaderDeliverAfter:
		field = &d.after
	case protocol.HeaderDeliverKey:
		field = &d.key
	default:
		if d.otherBytes += 2 + len(key) + len(value); bytes.HasPrefix(key, []byte(protocol.HeaderDeliverPrefix)) {
			d.unknown = key
		}
		return
	}
	if *field != nil || value == nil {
		d.malformed = key
	}
	*field = value
}

// Inspection applies the rules of a keyed topic to a producer's batch.
type Inspection struct {
	Leader                Leader
	Partition, Partitions int32
	// Target is nil unless the topic is a schedule whose target exists.
	Target *configs.Topic

	// Check is set by Inspect. After a rejection its Record is the index of the cause, or -1.
	Check *Check
}

// Inspect takes a batch that has passed segment.Check. If it has conditions, Inspect returns a copy
// without them, so that no copy of a record is judged again.
func (in *Inspection) Inspect(frame []byte, h segment.Header, now time.Time) (stripped []byte, failure *apierror.Error) {
	c := in.Leader.NewCheck()
	in.Check, c.limited = c, true
	switch {
	case h.Attributes.Transactional():
		return nil, apierror.New(kerr.InvalidRecord, "keyed topics and schedules take no transactions; write without a transactional id")
	case h.NumRecords > maxRecords:
		return nil, apierror.New(kerr.MessageTooLarge, fmt.Sprintf("a batch for a keyed topic has at most %d records; send smaller batches", maxRecords))
	}
	c.writes = make([]write, 0, h.NumRecords)
	var found directives
	err := segment.Scan(frame, found.note, func(r *segment.Record) bool {
		expected, err := in.record(r, &found, now)
		if err != nil {
			c.Record, failure = len(c.writes), apierror.New(kerr.InvalidRecord, err.Error())
		} else if c.index.settings.Schedule && r.Value != nil {
			failure = in.checkTarget(r, &found)
		}
		c.Add(r, expected)
		found = directives{}
		return failure == nil
	})
	if err != nil {
		return nil, apierror.FromBatch(err)
	} else if failure != nil || c.judged == 0 {
		return nil, failure
	}
	return strip(frame, h)
}

// record checks one record, and returns the version that it expects.
func (in *Inspection) record(r *segment.Record, d *directives, now time.Time) (segment.Offset, error) {
	if r.Key == nil {
		return 0, errors.New("the topic is keyed, so each record needs a key")
	} else if want := keyed.PartitionOf(r.Key, in.Partitions); want != in.Partition {
		return 0, fmt.Errorf("key %.60q belongs in partition %d of this keyed topic, not in %d; "+
			"partition as Java's client does, in librdkafka with partitioner=murmur2_random", r.Key, want, in.Partition)
	} else if d.malformed != nil {
		return 0, fmt.Errorf("the header %s is repeated or null; give it once, with a value", d.malformed)
	}
	if in.Leader.settings.Schedule {
		if err := cmp.Or(rules.CheckScheduleID(r.Key), d.checkTime(r, now)); err != nil {
			return 0, err
		}
	}
	if d.expect == nil {
		return Unconditional, nil
	}
	expected, err := strconv.ParseInt(string(d.expect), 10, 64)
	if err != nil || expected < protocol.NoVersion {
		return 0, fmt.Errorf("%s is %.40q; want the offset of the key's last record in decimal digits, or -1 for an absent key", protocol.HeaderExpect, d.expect)
	}
	return segment.Offset(expected), nil
}

func (d *directives) checkTime(r *segment.Record, now time.Time) (err error) {
	switch {
	case d.unknown != nil:
		err = fmt.Errorf("unknown header %.60q; after %s come at, after or key", d.unknown, protocol.HeaderDeliverPrefix)
	case r.Value != nil:
		_, err = rules.Due(d.at, d.after, now.UnixMilli())
	case d.at != nil || d.after != nil:
		err = errors.New("a null value cannot be scheduled; to cancel its id, send it without a delivery time")
	}
	return err
}

// checkTarget applies the target's size limit now, since nobody could be told at delivery.
func (in *Inspection) checkTarget(r *segment.Record, d *directives) *apierror.Error {
	if in.Target == nil {
		return apierror.New(kerr.PolicyViolation, "the topic to which this schedule delivers does not exist; first run: millrace topic create")
	}
	const framing = segment.HeaderSize + 16 + len(protocol.HeaderScheduleID)
	size := framing + len(r.Key) + cmp.Or(len(d.key), len(r.Key)) + len(r.Value) + d.otherBytes
	if limit := min(in.Target.Limits.MaxBatchBytes, rules.MaxScheduledBytes); size > limit {
		return apierror.New(kerr.MessageTooLarge, fmt.Sprintf("the delivered record would have %d bytes; the limit is %d, "+
			"the lower of 1 MiB and its topic's max.message.bytes", size, limit))
	}
	return nil
}

func strip(frame []byte, h segment.Header) ([]byte, *apierror.Error) {
	tooLarge := apierror.New(kerr.MessageTooLarge, keyed.ErrAppendTooLarge.Message)
	if len(frame) > segment.HeaderSize+keyed.MaxAppendBytes {
		return nil, tooLarge
	}
	records, err := segment.Records(frame, keyed.MaxAppendBytes)
	if err != nil { // the batch has been read twice, so only its size can fail
		return nil, tooLarge
	}
	for i := range records {
		records[i].Headers = slices.DeleteFunc(records[i].Headers, func(h segment.RecordHeader) bool { return h.Key == protocol.HeaderExpect })
	}
	producer := segment.Producer{ID: h.ProducerID, Epoch: h.ProducerEpoch, Sequence: h.BaseSequence}
	return segment.Build(records, segment.BuildOptions{Codec: h.Attributes.Codec(), Producer: &producer}), nil
}
