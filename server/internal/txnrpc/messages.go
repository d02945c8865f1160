package txnrpc

import "github.com/millrace/millrace/segment"

// The layouts are between brokers and never change. Numbers are big-endian, and a string or list
// begins with its length in 4 bytes.
//
//	partitions  list of (topic, topic id 16, number 4)
//	stamp       term 8, offset 8
//	verify      transactional id, producer id 8, epoch 2, add 1, partitions
//	markers     producer id 8, epoch 2, commit 1, stamp, epoch raised 1, partitions
//	response    stamp (zero for markers), list of codes 2

// partitionSize is the least that a partition takes in a request.
const partitionSize = 4 + 16 + 4

// Partition names a partition. The id tells a topic from an earlier one of the same name.
type Partition struct {
	Topic   string
	TopicID segment.TopicID
	Number  int32
}

// VerifyRequest asks whether partitions are in a producer's ongoing transaction (KIP-890 part 1).
type VerifyRequest struct {
	TransactionalID string
	ProducerID      int64
	Epoch           int16
	// Add has the coordinator add those that are not, and begin a transaction if needed (part 2).
	Add        bool
	Partitions []Partition
}

// VerifyResponse is the coordinator's response.
type VerifyResponse struct {
	// Codes has a code for each partition of the request, which the caller must translate for its
	// client's API and version.
	Codes []int16
	// Stamp is that of the id's newest durable record. It holds for the partitions with code 0.
	Stamp segment.TxnStamp
}

// MarkersRequest asks for a marker in each partition.
type MarkersRequest struct {
	Marker segment.Marker
	// EpochRaised says that the decision raised the producer's epoch to that of the marker.
	EpochRaised bool
	Partitions  []Partition
}

func (r VerifyRequest) encode() []byte {
	var e segment.Encoder
	e.String(r.TransactionalID)
	e.Uint64(uint64(r.ProducerID))
	e.Uint16(uint16(r.Epoch))
	encodeBool(&e, r.Add)
	encodePartitions(&e, r.Partitions)
	return e.Body()
}

func decodeVerify(body []byte) (VerifyRequest, error) {
	d := segment.NewDecoder(body)
	r := VerifyRequest{TransactionalID: d.String(), ProducerID: int64(d.Uint64()), Epoch: int16(d.Uint16()),
		Add: decodeBool(d), Partitions: decodePartitions(d)}
	return r, d.Finish()
}

func (r MarkersRequest) encode() []byte {
	var e segment.Encoder
	e.Uint64(uint64(r.Marker.ProducerID))
	e.Uint16(uint16(r.Marker.Epoch))
	encodeBool(&e, r.Marker.Commit)
	encodeStamp(&e, r.Marker.Stamp)
	encodeBool(&e, r.EpochRaised)
	encodePartitions(&e, r.Partitions)
	return e.Body()
}

func decodeMarkers(body []byte) (MarkersRequest, error) {
	d := segment.NewDecoder(body)
	marker := segment.Marker{ProducerID: int64(d.Uint64()), Epoch: int16(d.Uint16()), Commit: decodeBool(d), Stamp: decodeStamp(d)}
	r := MarkersRequest{Marker: marker, EpochRaised: decodeBool(d), Partitions: decodePartitions(d)}
	return r, d.Finish()
}

func (r VerifyResponse) encode() []byte {
	var e segment.Encoder
	encodeStamp(&e, r.Stamp)
	e.Uint32(uint32(len(r.Codes)))
	for _, code := range r.Codes {
		e.Uint16(uint16(code))
	}
	return e.Body()
}

// decodeResponse reads the response to a request about that many partitions.
func decodeResponse(body []byte, partitions int) (VerifyResponse, error) {
	d := segment.NewDecoder(body)
	r := VerifyResponse{Stamp: decodeStamp(d), Codes: make([]int16, d.Count(2))}
	for i := range r.Codes {
		r.Codes[i] = int16(d.Uint16())
	}
	if len(r.Codes) != partitions {
		d.Fail("%d codes for %d partitions", len(r.Codes), partitions)
	}
	return r, d.Finish()
}

func encodePartitions(e *segment.Encoder, partitions []Partition) {
	e.Uint32(uint32(len(partitions)))
	for _, p := range partitions {
		e.String(p.Topic)
		e.Raw(p.TopicID[:])
		e.Uint32(uint32(p.Number))
	}
}

func decodePartitions(d *segment.Decoder) []Partition {
	partitions := make([]Partition, d.Count(partitionSize))
	for i := range partitions {
		p := &partitions[i]
		p.Topic = d.String()
		d.Raw(p.TopicID[:])
		p.Number = int32(d.Uint32())
	}
	return partitions
}

func encodeStamp(e *segment.Encoder, s segment.TxnStamp) {
	e.Uint64(uint64(s.Term))
	e.Uint64(uint64(s.Offset))
}

func decodeStamp(d *segment.Decoder) segment.TxnStamp {
	return segment.TxnStamp{Term: d.Term(), Offset: d.Offset()}
}

func encodeBool(e *segment.Encoder, v bool) {
	if v {
		e.Uint8(1)
	} else {
		e.Uint8(0)
	}
}

func decodeBool(d *segment.Decoder) bool {
	v := d.Uint8()
	if v > 1 {
		d.Fail("%d is no boolean", v)
	}
	return v == 1
}
