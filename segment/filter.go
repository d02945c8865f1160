package segment

import "math"

// Filter returns a batch with only the records for which keep is true, and their number. keep sees
// each record once, in order, and must not retain its bytes. It sees no record headers, because
// decoding them may take twenty times their size. If all records are kept, the result is frame
// itself, which is never modified.
//
// The base and last offset, the term, the producer, the codec and every byte of a kept record are
// preserved. An emptied batch is a bare header, without codec and timestamps. frame must once have
// passed Check, which bounded its decompressed size. Errors are *BatchError.
func Filter(frame []byte, keep func(Record) bool) (out []byte, kept int, err error) {
	h, err := wholeHeader(frame)
	if err != nil {
		return nil, 0, err
	}
	plain, codec := frame, h.Attributes.Codec()
	if codec != CodecNone {
		if plain, err = inflate(nil, frame, codec, maxInflatedFrame); err != nil {
			return nil, 0, asBatchError(err)
		}
	}
	w, newest := walker{buf: plain, pos: HeaderSize, keep: true, bare: true}, int64(-1)
	for i := range int(h.NumRecords) {
		from := w.pos
		r, err := w.nextOf(h, i)
		switch {
		case err != nil:
			return nil, 0, err
		case keep(r):
			kept, newest = kept+1, max(newest, r.Timestamp)
			if out != nil {
				out = append(out, plain[from:w.pos]...)
			}
		case out == nil: // the first record that is dropped
			out = append(out, plain[:from]...)
		}
	}
	if err := w.end(); err != nil || out == nil {
		return frame, kept, err
	}
	h.NumRecords, h.MaxTimestamp = int32(kept), newest
	if kept == 0 {
		h.Attributes, h.BaseTimestamp = h.Attributes&^attrCodecMask, -1
	} else if codec != CodecNone {
		out, err = compress(h, out[HeaderSize:], codec, math.MaxInt32)
		return out, kept, asBatchError(err)
	}
	h.put(out)
	return out, kept, nil
}
