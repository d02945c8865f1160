package monitor

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"sync"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/metadata"
)

// Releases up to 0.5.0 have a method for each part of the report. A broker always answers those, and
// calls them itself while the cluster's level admits such a release:
//
//	Method      Since  Request              Response
//	SpaceLevel  0.1.0  the level, one byte  empty
//	VolumeSize  0.5.0  empty                the size in bytes or -1, eight bytes, big-endian
//	Facts       0.5.0  timeQuestion         timeAnswer; 0.5.0 sends no request, and ignores one
//	Reports     0.5.0  message              message; 0.5.0 knows only Reports and Wanted
//
// Nothing calls the methods of 0.5.0 below its level, 9.

// oneReportLevel is the level from which every broker tells all by transport.MethodReports.
const oneReportLevel = metadata.MarginLevel

// exchangeAsReleased is exchange with one call for each need, all at once.
func (m *Monitor) exchangeAsReleased(ctx context.Context, view *metadata.View, peer metadata.NodeID, need needs) timeAnswer {
	var calls sync.WaitGroup
	defer calls.Wait()

	if need.facts {
		calls.Go(func() { m.exchangeReports(ctx, view, peer, needs{facts: true}) })
	}
	if need.level {
		calls.Go(func() { m.call(ctx, peer, transport.MethodSpaceLevel, []byte{byte(m.config.Space.Level())}) })
	}
	if need.size {
		calls.Go(func() { m.askVolumeSize(ctx, peer) })
	}
	if need.clock == nil {
		return timeAnswer{}
	}

	var answer timeAnswer
	if json.Unmarshal(m.call(ctx, peer, transport.MethodFacts, encode(need.clock)), &answer) != nil {
		return timeAnswer{}
	}
	return answer
}

// askVolumeSize learns the size of a peer's volume. Without a response, the last known size stays.
func (m *Monitor) askVolumeSize(ctx context.Context, peer metadata.NodeID) {
	response := m.call(ctx, peer, transport.MethodVolumeSize, nil)
	if len(response) == 8 {
		m.take(peer, message{Size: int64(binary.BigEndian.Uint64(response))})
	}
}

// handleSpaceLevel serves transport.MethodSpaceLevel.
func (m *Monitor) handleSpaceLevel(r *transport.Request) {
	if len(r.Body) != 1 || diskspace.Level(r.Body[0]) > diskspace.Full {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: "no level of space"})
		return
	}
	m.take(r.Peer.Node, message{Level: new(diskspace.Level(r.Body[0]))})
	r.Reply()
}

// handleVolumeSize serves transport.MethodVolumeSize.
func (m *Monitor) handleVolumeSize(r *transport.Request) {
	r.Reply(binary.BigEndian.AppendUint64(nil, uint64(m.config.Space.Last().Total)))
}

// handleFacts serves transport.MethodFacts.
func (m *Monitor) handleFacts(r *transport.Request) {
	var question timeQuestion
	_ = json.Unmarshal(r.Body, &question) // A body that cannot be read tells of no step.
	r.Reply(encode(m.tellTime(question)))
}
