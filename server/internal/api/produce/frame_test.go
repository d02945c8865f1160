package produce

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/network"
)

// frameWatcher reports the frame of each request without keeping it in memory.
type frameWatcher struct {
	network.Handler
	frames chan weak.Pointer[byte]
}

func (w frameWatcher) Connect(s *network.Session) network.SessionHandler {
	next := w.Handler.Connect(s)
	return apitest.Begin(func(ctx context.Context, in *network.Request) apitest.Respond {
		records := in.Body.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records
		w.frames <- weak.Make(&records[0])
		return next.Begin(ctx, in).Respond
	})
}

func TestWaitingRequestDoesNotKeepItsFrame(t *testing.T) {
	pooled := apitest.ZeroBatch(2 * apitest.MinPooledFrame)

	partlyRejected := apitest.ProduceRequest("t", 0, apitest.ZeroBatch(10))
	partlyRejected.Topics = append(partlyRejected.Topics, apitest.ProduceRequest("absent", 0, apitest.ZeroBatch(10_000)).Topics...)

	tagged := apitest.ProduceRequest("t", 0, pooled)
	const unknownTag = 99
	tagged.UnknownTags.Set(unknownTag, []byte("x"))
	tagged.Topics[0].UnknownTags.Set(unknownTag, []byte("x"))
	tagged.Topics[0].Partitions[0].UnknownTags.Set(unknownTag, []byte("x"))

	for name, request := range map[string]*kmsg.ProduceRequest{
		"a pooled frame":               apitest.ProduceRequest("t", 0, pooled),
		"a rejected batch beside it":   partlyRejected,
		"tags that the broker ignores": tagged,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, apitest.Options{Brokers: 1})
				watcher := frameWatcher{n.listener.Handler, make(chan weak.Pointer[byte], 1)}
				n.listener.Handler = watcher
				n.ListenOnPipes(t, n.listener, 1024)

				n.Topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
				proposed := make(chan struct{})
				n.Cluster.Replica("t", 0).Decide(func([]byte, *apitest.Proposal) bool {
					close(proposed)
					return true // no majority ever answers
				})

				producer := n.Dial()
				defer producer.Close()
				producer.Send(t, request)
				<-proposed
				synctest.Wait()

				// A pool keeps what nobody uses for one more collection.
				runtime.GC()
				runtime.GC()
				frame := <-watcher.frames
				if frame.Value() != nil {
					t.Error("the request holds its frame beside the copy of its batch")
				}
			})
		})
	}
}
