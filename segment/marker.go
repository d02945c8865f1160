package segment

import "encoding/binary"

// A marker is Kafka's control batch that ends a transaction (KIP-98): transactional, with the
// producer's ID and epoch, sequence -1, and one record:
//
//	key      version (2) = 0, type (2): 0 abort, 1 commit
//	value    version (2) = 0, coordinator epoch (4): the term of the stamp
//	header   "stamp": the offset of the stamp (8); absent in a marker without a stamp
//
// The header is Millrace's own. Clients parse it as in any record, or skip it.
//
// On disk and on the wire: never change.
const (
	markerAbort     = 0
	markerCommit    = 1
	markerKeySize   = 4
	markerValueSize = 6
	stampHeader     = "stamp"
	stampHeaderSize = 8
	// maxMarkerSize bounds what DecodeMarker decompresses. Millrace compresses no marker.
	maxMarkerSize = 4 << 10
)

// TxnStamp names a record in __transaction_state, and so orders the decisions of a transaction's
// coordinators. The zero value is no record, and is before all others.
type TxnStamp struct {
	// Term is the Raft term in which the record was written.
	Term Term
	// Offset is the record's offset.
	Offset Offset
}

// After reports whether s names a later record than o.
func (s TxnStamp) After(o TxnStamp) bool {
	return s.Term > o.Term || s.Term == o.Term && s.Offset > o.Offset
}

// Marker ends a producer's transaction in one partition.
type Marker struct {
	// ProducerID is whose transaction it ends.
	ProducerID int64
	// Epoch is the producer's epoch from the marker on.
	Epoch int16
	// Commit is false for an abort.
	Commit bool
	// Stamp names the Prepare record that decided the transaction. It is zero in an operator's
	// abort.
	Stamp TxnStamp
}

// EncodeMarker returns a whole control batch of term 0 (see Stamp). timestamp is in Unix
// milliseconds.
func EncodeMarker(m Marker, timestamp int64) []byte {
	r := Record{Timestamp: timestamp, Key: make([]byte, markerKeySize), Value: make([]byte, markerValueSize)}
	if m.Commit {
		binary.BigEndian.PutUint16(r.Key[2:], markerCommit)
	}
	binary.BigEndian.PutUint32(r.Value[2:], uint32(m.Stamp.Term))
	if m.Stamp != (TxnStamp{}) {
		r.Headers = []RecordHeader{{Key: stampHeader, Value: binary.BigEndian.AppendUint64(nil, uint64(m.Stamp.Offset))}}
	}
	return Build([]Record{r}, BuildOptions{
		Producer: &Producer{ID: m.ProducerID, Epoch: m.Epoch, Sequence: -1}, Transactional: true, Control: true,
	})
}

// DecodeMarker decodes a whole frame, without checking its CRC. It returns a *BatchError for any
// frame that is not a marker.
func DecodeMarker(frame []byte) (Marker, error) {
	h, err := wholeHeader(frame)
	if err != nil {
		return Marker{}, err
	}
	if !h.Attributes.Control() || h.NumRecords != 1 {
		return Marker{}, batchErrorf(InvalidRecord, "not a control batch of one record")
	}
	records, err := Records(frame, maxMarkerSize)
	if err != nil {
		return Marker{}, asBatchError(err)
	}
	return MarkerOf(h, records[0])
}

// MarkerOf is DecodeMarker for a caller that has decoded the batch's header and its record.
func MarkerOf(h Header, r Record) (Marker, error) {
	switch {
	case !h.Attributes.Control() || !h.Attributes.Transactional() || h.ProducerID < 0 || h.ProducerEpoch < 0:
		return Marker{}, batchErrorf(InvalidRecord, "not a control batch of a transactional producer")
	case len(r.Key) < markerKeySize || len(r.Value) < markerValueSize:
		return Marker{}, batchErrorf(InvalidRecord, "marker with a key of %d bytes and a value of %d", len(r.Key), len(r.Value))
	}
	kind := binary.BigEndian.Uint16(r.Key[2:])
	if kind != markerAbort && kind != markerCommit {
		return Marker{}, batchErrorf(InvalidRecord, "control record of type %d", kind)
	}
	m := Marker{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, Commit: kind == markerCommit}
	for _, header := range r.Headers {
		if header.Key != stampHeader {
			continue
		}
		if len(header.Value) != stampHeaderSize {
			return Marker{}, batchErrorf(InvalidRecord, "marker with a stamp of %d bytes", len(header.Value))
		}
		m.Stamp = TxnStamp{Term: Term(binary.BigEndian.Uint32(r.Value[2:])), Offset: Offset(binary.BigEndian.Uint64(header.Value))}
	}
	if m.Stamp.Term > MaxTerm || m.Stamp.Offset < 0 {
		return Marker{}, batchErrorf(InvalidRecord, "marker with a stamp of term %d, offset %d", m.Stamp.Term, m.Stamp.Offset)
	}
	return m, nil
}
