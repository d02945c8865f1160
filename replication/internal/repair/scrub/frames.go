package scrub

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// framesTimeout bounds a request for frames, which shares the peer's throttle with snapshots.
const framesTimeout = 30 * time.Second

// encodeWant encodes a request for frames, big-endian. The response is the frames, or empty.
//
//	topic id 16 | partition 4 | index 8 | offset 8 | bytes 4 | chain 2 x 4
func encodeWant(group transport.GroupID, w segment.Want) []byte {
	var e segment.Encoder
	raftutil.PutGroup(&e, group)
	e.Uint64(uint64(w.Index))
	e.Uint64(uint64(w.Offset))
	e.Uint32(uint32(w.Bytes))
	e.Uint32(w.Chain[0])
	e.Uint32(w.Chain[1])
	return e.Body()
}

func decodeWant(b []byte) (transport.GroupID, segment.Want, error) {
	d := segment.NewDecoder(b)
	group := raftutil.TakeGroup(d)
	w := segment.Want{Index: segment.Index(d.Uint64()), Offset: d.Offset(), Bytes: int64(d.Uint32()), Chain: [2]uint32{d.Uint32(), d.Uint32()}}
	if w.Bytes > segment.MaxWant {
		d.Fail("%d bytes are wanted", w.Bytes)
	}
	return group, w, d.Finish()
}

// source fetches frames from one peer, until a request fails.
func (r *repairer) source(ctx context.Context, group transport.GroupID, node metadata.NodeID) segment.Source {
	peers, throttle, failed := r.config.Peers, r.config.Throttle.In, false
	return func(want segment.Want) []byte {
		if failed || !peers.Up(node) {
			return nil
		}
		calling, cancel := context.WithTimeout(ctx, framesTimeout)
		defer cancel()
		frames, err := peers.Call(calling, node, transport.Seed, transport.MethodFrames, encodeWant(group, want))
		r.counters.fetched.Add(int64(len(frames)))
		failed = err != nil || throttle.WaitN(ctx, min(len(frames), throttle.Burst())) != nil
		return frames
	}
}

// HandleFrames serves transport.MethodFrames, also from a replica that is out of its group.
func (s *Service) HandleFrames(r *transport.Request) {
	c := &s.config
	group, want, err := decodeWant(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	var frames []byte
	if p, runs := c.Replicas.Get(group); runs {
		frames = p.Log().ReadForRepair(want)
	} else if a, assigned := c.assignment(group); assigned {
		frames = log.ReadUnopenedForRepair(c.Node.FS(), a.Dir(c.Node.Dir()), want)
	}
	if !want.Met(frames) {
		frames = nil
	}
	if err := c.Throttle.Out.WaitN(r.Context(), min(len(frames), c.Throttle.Out.Burst())); err != nil {
		r.ReplyError(fmt.Errorf("throttled: %w", err))
		return
	}
	r.Reply(frames)
}
