package api

import (
	"context"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/api/markers"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/routing"
)

// WriteTxnMarkers (key 27). Version 1 has flexible encoding, 2 adds the transaction version.
//
// Kafka's coordinators send their markers with it; here they use package txnrpc. What remains is
// the operator's abort of a hanging transaction (KIP-664). A commit is rejected, since only a
// coordinator knows whether the transaction's other partitions have all their records.

// abortsAtOnce bounds how many partitions one request aborts in concurrently.
const abortsAtOnce = 128

// markerHandler connects package markers to the table.
type markerHandler struct {
	*markers.Writer
	router *routing.Router
}

func newMarkerHandler(router *routing.Router, meta *metadataClient, offsets *groups.Coordinator, clock replication.Clock, logger *slog.Logger) markerHandler {
	return markerHandler{router: router, Writer: markers.New(markers.Deps{
		Router: router, CaughtUp: meta.caughtUpSoon, WriteOffsets: offsets.WriteMarker, Clock: clock, Logger: logger})}
}

func (h markerHandler) writeTxnMarkers(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.WriteTxnMarkersRequest)
	ctx, cancel := context.WithTimeout(ctx, defaultChangeWait)
	defer cancel()
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	resp.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(body.Markers))
	slots := make(chan struct{}, abortsAtOnce)
	var waits sync.WaitGroup // each partition needs a round of its own Raft group
	for i := range body.Markers {
		want, marker := &body.Markers[i], &resp.Markers[i]
		marker.ProducerID, marker.Topics = want.ProducerID, make([]kmsg.WriteTxnMarkersResponseMarkerTopic, len(want.Topics))
		for j, named := range want.Topics {
			t := &marker.Topics[j]
			t.Topic, t.Partitions = named.Topic, make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(named.Partitions))
			topic, failure := routing.FindTopic(h.router.View(), routing.TopicRef{Name: named.Topic})
			if want.Committed {
				failure = apierror.New(kerr.InvalidRequest, "")
			}
			for k, number := range named.Partitions {
				sp := &t.Partitions[k]
				switch sp.Partition = number; {
				case failure != nil:
					sp.ErrorCode = failure.Code
				case ctx.Err() != nil:
					sp.ErrorCode = kerr.RequestTimedOut.Code
				default:
					slots <- struct{}{}
					waits.Go(func() {
						defer func() { <-slots }()
						if failure := h.Abort(ctx, topic, number, want.ProducerID, want.ProducerEpoch); failure != nil {
							sp.ErrorCode = failure.Code
						}
					})
				}
			}
		}
	}
	waits.Wait()
	return resp, nil
}
