package fetch

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/wire"
)

// A Fetch response is encoded by hand, because its record sets are file ranges that never pass
// through memory. The encoder writes the bytes between them, including the ranges' lengths, and the
// writer splices the ranges in. Tests decode every version with kmsg.

// fetchResponse is the content of a response before it is encoded.
type fetchResponse struct {
	code     int16
	session  int32
	throttle int32 // milliseconds
	topics   []fetchTopic
	brokers  []routing.Address
	keyRead  []byte // tags.KeyRead, instead of brokers
	release  func()
}

// fetchTopic is one topic's part of a response.
type fetchTopic struct {
	ref     routing.TopicRef
	results []*fetchResult
}

// add appends a result to its topic, which is most often the last one.
func (r *fetchResponse) add(result *fetchResult) {
	for i := len(r.topics) - 1; i >= 0; i-- {
		if r.topics[i].ref == result.want.ref {
			r.topics[i].results = append(r.topics[i].results, result)
			return
		}
		if len(r.topics)-i > 16 {
			break // a topic may appear twice; looking further would be quadratic
		}
	}
	r.topics = append(r.topics, fetchTopic{ref: result.want.ref, results: []*fetchResult{result}})
}

// room returns how many bytes the response takes at most in any version, without its record sets and
// the addresses of brokers.
func (r *fetchResponse) room() int {
	const headerRoom, topicRoom, partitionRoom, abortedRoom = 40, 24, 56, 17

	n := headerRoom + len(r.keyRead)
	for i := range r.topics {
		n += topicRoom + len(r.topics[i].ref.Name)
		for _, result := range r.topics[i].results {
			n += partitionRoom + abortedRoom*len(result.aborted)
		}
	}
	return n
}

// fetchEncoder encodes a response in one version.
type fetchEncoder struct {
	out      *network.Response
	first    []byte // the piece that begins with the length
	b        []byte // all that is encoded, without the record sets
	added    int    // how much of b is already in out
	version  int16
	flexible bool
}

// encodeFetch encodes a response without copying its record sets.
func encodeFetch(h wire.Header, r *fetchResponse) *network.Response {
	e := &fetchEncoder{out: &network.Response{Release: r.release, ErrorCode: r.code}, version: h.Version, flexible: h.Version >= 12}
	e.b = wire.AppendResponseHeader(make([]byte, 0, r.room()), h.CorrelationID, e.flexible)
	e.i32(r.throttle)
	if e.version >= 7 {
		e.i16(r.code)
		e.i32(r.session)
	}
	e.count(len(r.topics))
	for i := range r.topics {
		e.topic(&r.topics[i])
	}
	if r.keyRead == nil {
		e.endpoints(r.brokers)
	} else {
		e.b = binary.AppendUvarint(append(e.b, 1), uint64(tags.KeyRead))
		e.b = append(binary.AppendUvarint(e.b, uint64(len(r.keyRead))), r.keyRead...)
	}
	e.endPart()
	wire.SetResponseLength(e.first, e.out.Size())
	return e.out
}

func (e *fetchEncoder) topic(t *fetchTopic) {
	if e.version >= 13 {
		e.b = append(e.b, t.ref.ID[:]...)
	} else {
		e.text(t.ref.Name)
	}
	e.count(len(t.results))
	for _, result := range t.results {
		e.partition(result)
	}
	e.noTags()
}

func (e *fetchEncoder) partition(r *fetchResult) {
	e.out.ErrorCode = cmp.Or(e.out.ErrorCode, r.code)
	e.i32(r.want.number)
	e.i16(apierror.CompatibleCode(r.code, e.version >= 6))
	e.i64(int64(r.watermark))
	e.i64(int64(r.stable))
	if e.version >= 5 {
		e.i64(int64(r.start))
	}
	e.count(len(r.aborted))
	for _, a := range r.aborted {
		e.i64(a.ProducerID)
		e.i64(int64(a.First))
		e.noTags()
	}
	if e.version >= 11 {
		preferred := int32(-1)
		if r.redirected {
			preferred = int32(r.preferred)
		}
		e.i32(preferred)
	}
	e.records(r)
	if !e.flexible {
		return
	}
	if r.hint.Node < 0 {
		e.noTags()
		return
	}
	e.b = append(e.b, 1, 1, 9) // one tag: the current leader, nine bytes
	e.i32(r.hint.Node)
	e.i32(r.hint.Epoch)
	e.b = append(e.b, 0)
}

// records writes the length of a record set and splices the set in.
func (e *fetchEncoder) records(r *fetchResult) {
	if e.flexible {
		e.b = binary.AppendUvarint(e.b, uint64(r.size)+1)
	} else {
		e.i32(int32(r.size))
	}
	if r.size == 0 {
		return
	}
	e.endPart()
	if r.bytes != nil {
		e.out.AddBytes(r.bytes)
	} else {
		e.out.AddSlice(&r.slice)
	}
}

// endpoints writes the addresses of hinted leaders as tagged field 0.
func (e *fetchEncoder) endpoints(brokers []routing.Address) {
	if !e.flexible {
		return
	}
	if len(brokers) == 0 || e.version < 16 {
		e.noTags()
		return
	}
	inner := fetchEncoder{version: e.version, flexible: true}
	inner.count(len(brokers))
	for _, b := range brokers {
		inner.i32(int32(b.Node))
		inner.text(b.Host)
		inner.i32(b.Port)
		if b.Rack == nil {
			inner.b = append(inner.b, 0)
		} else {
			inner.text(*b.Rack)
		}
		inner.noTags()
	}
	e.b = append(e.b, 1, 0)
	e.b = binary.AppendUvarint(e.b, uint64(len(inner.b)))
	e.b = append(e.b, inner.b...)
}

// endPart appends the bytes that were encoded since the last call to the response.
func (e *fetchEncoder) endPart() {
	part := slices.Clip(e.b[e.added:])
	e.added = len(e.b)

	if e.first == nil {
		e.first = part
	}
	if len(part) > 0 {
		e.out.AddBytes(part)
	}
}

func (e *fetchEncoder) i16(v int16) { e.b = binary.BigEndian.AppendUint16(e.b, uint16(v)) }
func (e *fetchEncoder) i32(v int32) { e.b = binary.BigEndian.AppendUint32(e.b, uint32(v)) }
func (e *fetchEncoder) i64(v int64) { e.b = binary.BigEndian.AppendUint64(e.b, uint64(v)) }

// count writes the number of elements of an array.
func (e *fetchEncoder) count(n int) {
	if e.flexible {
		e.b = binary.AppendUvarint(e.b, uint64(n)+1)
		return
	}
	e.i32(int32(n))
}

func (e *fetchEncoder) text(s string) {
	if e.flexible {
		e.b = binary.AppendUvarint(e.b, uint64(len(s))+1)
	} else {
		e.i16(int16(len(s)))
	}
	e.b = append(e.b, s...)
}

func (e *fetchEncoder) noTags() {
	if e.flexible {
		e.b = append(e.b, 0)
	}
}
