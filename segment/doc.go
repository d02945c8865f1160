// Package segment implements one segment of a partition's log: Kafka's record batches, Millrace's
// internal frames between them, and the files that hold both. [Writer] appends frames to the active
// segment, [Reader] finds and verifies them, and [Recover] reopens a segment after a crash. Package
// log combines segments into a log.
//
// # Usage
//
// Error handling is left out:
//
//	w, err := segment.Create(vfs.OS(), dir, header) // after a restart, segment.Recover
//	defer w.Close()
//
//	_, err = segment.Check(frame, segment.Limits{Now: now}) // a batch from a producer
//	segment.Stamp(frame, w.End().Offset, term)
//	err = w.WriteRound([][]byte{frame}, now.UnixMilli()) // writes and syncs
//	err = w.FlushIndex()
//
//	stored, _, err := w.Reader().ReadFrame(0, w.End().Position)
//
// The caller must:
//
//   - Pass every batch from a client through [Check] before it stores it.
//   - Use a Writer from one goroutine at a time. Readers may be used concurrently.
//   - Have exclusive access to a frame while [Stamp], [SetAppendTime] or [Check] changes it in
//     place. Otherwise the functions on frames are safe for concurrent use.
//   - Stop using a Writer after any error but vfs.ErrNoSpace, and never retry after [ErrSync].
//
// # Frames
//
// A frame is either a Kafka record batch of version 2, exactly as producers send it and consumers
// receive it, or an internal frame with the same header. One frame is one Raft entry. The Raft term
// is stored in the leader epoch, and the offset in the base offset. The CRC covers neither, so the
// leader stamps both (Stamp) into bytes that are otherwise never touched.
//
// Check is the only place where a batch's content is validated. Later stages only read headers and
// compare CRCs. Compress may then shrink the batch for disk and network, and Inflate serves clients
// that cannot decompress. Records and Build are for the internal topics, whose content the broker
// itself reads and writes.
//
// # What decoders promise
//
// Bytes from disk or network never make this package panic. They never make it allocate more than
// their own size, plus their decompressed size within a limit that the caller sets, plus a
// constant. Errors about such bytes are *BatchError.
//
// Every Kafka client must be able to read a stored batch, so codecs are read as strictly as the
// strictest client does. LZ4 frames with dependent blocks, S2's extensions of snappy, overlong
// varints and trailing bytes are rejected, although our own decoders could handle them.
package segment
