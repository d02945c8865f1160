package segment

// Times calls each with offset and timestamp (milliseconds) of the records of a whole frame, in
// order, until it returns false. They are inflated as a stream of which nothing is kept, so memory
// does not follow their size or number. frame must have passed Check once, which has bounded what
// it inflates to. The error is a *BatchError.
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
