package segment

import (
	"encoding/binary"
	"slices"
)

// HeaderRule makes [Check] reject the records that have a header.
type HeaderRule struct {
	// Name has fewer than 64 bytes.
	Name string
	// Rejection is the error's text. If it is empty, the header exempts its record from all rules.
	Rejection string
}

// matchRule applies the rules to the header that comes next, without reading past it.
func (w *walker) matchRule() {
	const longest = 64                                            // so the length is a varint of one byte
	if w.reader != nil && !w.keep && w.pos+longest > len(w.buf) { // a kept record is in buf already
		w.fill(longest)
	}
	rest := w.buf[min(w.pos, len(w.buf)):]
	for i := range w.rules {
		rule := &w.rules[i]
		if n := len(rule.Name); n < len(rest) && int(rest[0]) == 2*n && string(rest[1:1+n]) == rule.Name && (w.matched == nil || rule.Rejection == "") {
			w.matched = rule
		}
	}
}

// Scan calls visit for each record of a batch that has once passed [Check], until it returns false.
// A record's headers go to header before, unless that is nil. All bytes are valid only until visit
// returns, since Scan inflates one record at a time. Errors are *BatchError.
func Scan(frame []byte, header func(key, value []byte), visit func(*Record) bool) error {
	w := &walker{}
	if header != nil {
		w.visitor = &visitor{each: header}
	}
	return w.scan(frame, visit)
}

func (w *walker) scan(frame []byte, visit func(*Record) bool) error {
	h, err := wholeHeader(frame)
	if err != nil {
		return err
	}
	w.buf, w.keep, w.bare = frame[HeaderSize:], true, true
	if codec := h.Attributes.Codec(); codec != CodecNone && h.NumRecords > 0 {
		stream, err := openStream(codec, w.buf, maxInflatedFrame)
		if err != nil {
			return asBatchError(err)
		}
		defer stream.close()
		w.reader, w.buf = stream, stream.window[:0]
	}
	raw, r := rawRecord{}, Record{Timestamp: h.MaxTimestamp}
	for i := range int(h.NumRecords) {
		if err := w.record(&raw); err != nil {
			return asBatchError(w.wrap(i, err))
		}
		r.Offset, r.Key, r.Value = h.BaseOffset+Offset(raw.offsetDelta), raw.key, raw.value
		if !h.Attributes.LogAppendTime() {
			r.Timestamp = h.BaseTimestamp + raw.timestampDelta
		}
		if !visit(&r) {
			break
		}
	}
	return nil
}

// Extract appends to dst an uncompressed batch with the records of frame at the first n of some
// ascending offsets. It stops at an offset that frame lacks, and once dst has more than limit bytes.
// inflated is how many bytes it had to read. Unlike [Filter], it never holds the other records.
func Extract(dst, frame []byte, offsets []Offset, limit int) (out []byte, n int, inflated int64, err error) {
	w := &walker{}
	out = append(dst, make([]byte, HeaderSize)...)
	err = w.scan(frame, func(r *Record) bool {
		if n == len(offsets) || r.Offset != offsets[n] {
			return n < len(offsets) && r.Offset < offsets[n]
		}
		if cap(out)-len(out) < int(w.length)+maxVarint { // append would copy a large one more often
			out = slices.Grow(out, len(out)+int(w.length)+maxVarint)
		}
		out = append(binary.AppendVarint(out, w.length), w.buf[w.pos-int(w.length):w.pos]...)
		n++
		return n < len(offsets) && len(out) <= limit
	})
	if err != nil || n == 0 {
		return dst, 0, 0, err
	}
	h, err := DecodeHeader(frame)
	h.Attributes, h.NumRecords, h.LastOffsetDelta = h.Attributes&^attrCodecMask, int32(n), int32(offsets[n-1]-h.BaseOffset)
	h.put(out[len(dst):])
	return out, n, w.offset(), err
}
