package segment

import (
	"bytes"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestMarker: a marker is Kafka's control batch, as franz-go reads it, and keeps its stamp.
func TestMarker(t *testing.T) {
	for _, want := range []Marker{
		{ProducerID: 4711, Epoch: 2, Commit: true, Stamp: TxnStamp{Term: 9, Offset: 1 << 40}},
		{Epoch: 32767, Stamp: TxnStamp{Term: MaxTerm}},
		{ProducerID: 1},
	} {
		frame := EncodeMarker(want, 5)
		h, err := Check(frame, Limits{AllowControl: true})
		if err != nil || !h.Attributes.Control() || !h.Attributes.Transactional() || h.BaseSequence != -1 || h.MaxTimestamp != 5 {
			t.Errorf("header %+v, %v", h, err)
		}
		if got, err := DecodeMarker(frame); got != want || err != nil {
			t.Errorf("%+v, %v; must be %+v", got, err, want)
		}
		var record kmsg.Record
		var key kmsg.ControlRecordKey
		var value kmsg.EndTxnMarker
		err = errors.Join(record.ReadFrom(frame[HeaderSize:]), key.ReadFrom(record.Key), value.ReadFrom(record.Value))
		if err != nil || (key.Type == kmsg.ControlRecordKeyTypeCommit) != want.Commit || value.CoordinatorEpoch != int32(want.Stamp.Term) {
			t.Errorf("franz-go reads %+v as %+v and %+v, %v", want, key, value, err)
		}
	}
}

// TestKafkasMarker has no header, and so no stamp.
func TestKafkasMarker(t *testing.T) {
	if got, err := DecodeMarker(goldenFrames()["control"]); got != (Marker{ProducerID: 4711, Epoch: 2, Commit: true}) || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestNotAMarker(t *testing.T) {
	key, value := []byte{0, 0, 0, 1}, make([]byte, markerValueSize)
	control := BuildOptions{Producer: &Producer{ID: 1, Sequence: -1}, Transactional: true, Control: true}
	stamped := func(offset []byte) []byte {
		return Build([]Record{{Key: key, Value: value, Headers: []RecordHeader{{Key: stampHeader, Value: offset}}}}, control)
	}
	for name, frame := range map[string][]byte{
		"nothing":         nil,
		"internal":        EncodeInternal(KindNoop, 0, nil),
		"records":         Build([]Record{{Key: key, Value: value}}, BuildOptions{Producer: control.Producer, Transactional: true}),
		"no producer":     Build([]Record{{Key: key, Value: value}}, BuildOptions{Transactional: true, Control: true}),
		"empty":           Build(nil, control),
		"short key":       Build([]Record{{Key: key[:3], Value: value}}, control),
		"short value":     Build([]Record{{Key: key, Value: value[:5]}}, control),
		"another type":    Build([]Record{{Key: []byte{0, 0, 0, 2}, Value: value}}, control),
		"short stamp":     stamped(make([]byte, 7)),
		"negative offset": stamped(bytes.Repeat([]byte{0xff}, 8)),
	} {
		if m, err := DecodeMarker(frame); !errors.As(err, new(*BatchError)) {
			t.Errorf("%s: %+v, %v", name, m, err)
		}
	}
}
