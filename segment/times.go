package segment

// Times calls each with the offset and the timestamp, in milliseconds, of every record of a whole
// frame, in order, until each returns false. Records are decompressed as a stream and not kept, so
// memory does not grow with their size or number. frame must once have passed Check, which bounded
// its decompressed size. Errors are *BatchError.
func Times(frame []byte, each func(Offset, int64) bool) error {
	h, err := wholeHeader(frame)
	if err != nil || h.Attributes.Internal() {
		return err
	}
	w := walker{buf: frame[HeaderSize:]}
	if codec := h.Attributes.Codec(); codec != CodecNone {
		stream, err := openStream(codec, w.buf, maxInflatedFrame)
		if err != nil {
			return asBatchError(err)
		}
		defer stream.close()
		w = walker{reader: stream, buf: stream.window[:0]}
	}
	for i := range int(h.NumRecords) {
		r, err := w.nextOf(h, i)
		if err != nil || !each(r.Offset, r.Timestamp) {
			return asBatchError(err)
		}
	}
	return nil
}
