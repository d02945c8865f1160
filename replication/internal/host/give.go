package host

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// giveTimeout bounds how long a peer may take for some frames, which wait their turn with seeds.
const giveTimeout = 30 * time.Second

// A request for frames, big-endian; the answer is the frames, or empty. See segment.Want.
//
//	topic id 16 | partition 4 | index 8 | offset 8 | bytes 4 | chain 2 x 4
func encodeWant(group transport.GroupID, w segment.Want) []byte {
	var e segment.Encoder
	replica.PutGroup(&e, group)
	e.Uint64(uint64(w.Index))
	e.Uint64(uint64(w.Offset))
	e.Uint32(uint32(w.Bytes))
	e.Uint32(w.Chain[0])
	e.Uint32(w.Chain[1])
	return e.Body()
}

func decodeWant(b []byte) (transport.GroupID, segment.Want, error) {
	d := segment.NewDecoder(b)
	group := replica.TakeGroup(d)
	w := segment.Want{Index: segment.Index(d.Uint64()), Offset: d.Offset(), Bytes: int64(d.Uint32()), Chain: [2]uint32{d.Uint32(), d.Uint32()}}
	if w.Bytes > segment.MaxWant {
		d.Fail("%d bytes are wanted", w.Bytes)
	}
	return group, w, d.Finish()
}

// source asks one peer for frames, until it fails to answer.
func (r *healer) source(group transport.GroupID, node metadata.NodeID) segment.Source {
	h, silent := r.host, false
	return func(w segment.Want) []byte {
		if silent || !h.mux.Up(node) {
			return nil
		}
		ctx, cancel := context.WithTimeout(h.context, giveTimeout)
		defer cancel()
		frames, err := h.mux.Call(ctx, node, transport.Seed, transport.MethodFrames, encodeWant(group, w))
		r.fetched.Add(int64(len(frames)))
		silent = err != nil || h.copying.In.WaitN(h.context, min(len(frames), h.copying.In.Burst())) != nil
		return frames
	}
}

// handleFrames gives a peer frames, also of a replica that is out of its group.
func (h *Host) handleFrames(r *transport.Request) {
	group, want, err := decodeWant(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	var frames []byte
	if p, runs := h.Partition(group.Topic, group.Partition); runs {
		frames = p.Log().Give(want)
	} else if a, assigned := h.assignmentOf(group); assigned {
		frames = log.GiveUnopened(h.config.FS, h.dir(a), want)
	}
	if !want.Met(frames) {
		frames = nil
	}
	if err := h.copying.Out.WaitN(r.Context(), min(len(frames), h.copying.Out.Burst())); err != nil {
		r.ReplyError(fmt.Errorf("throttled: %w", err))
		return
	}
	r.Reply(frames)
}
