package txnrpc

import (
	"bytes"
	"context"
	"encoding/hex"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// broker is one of a set of brokers in which partition n of every topic is led by leaders[n].
type broker struct {
	id       metadata.NodeID
	view     *metadata.View
	leaders  []metadata.NodeID
	peers    map[metadata.NodeID]*broker
	handlers map[replication.Method]replication.Handler
}

func (b *broker) Node() metadata.NodeID { return b.id }
func (b *broker) View() *metadata.View  { return b.view }

func (b *broker) Demand(...replication.GroupID) {}

func (b *broker) Leader(_ segment.TopicID, n int32) (replication.LeaderInfo, bool) {
	return replication.LeaderInfo{Node: b.leaders[n]}, true
}

func (b *broker) Handle(m replication.Method, h replication.Handler) { b.handlers[m] = h }

func (b *broker) Call(ctx context.Context, to metadata.NodeID, class replication.Class, m replication.Method, body []byte) (reply []byte, err error) {
	peer, up := b.peers[to]
	if !up {
		return nil, replication.ErrPeerDown
	}
	peer.handlers[m](replication.NewRequest(ctx, replication.Peer{}, class, m, body, func(bodies [][]byte, failure error) {
		reply, err = bytes.Join(bodies, nil), failure
	}))
	return reply, err
}

// connect returns the client of broker 1, beside a broker 2. The state topic has one partition.
func connect(t *testing.T, leaders []metadata.NodeID, handlers func(metadata.NodeID) Handlers) (first *Client) {
	state := metadata.NewState()
	for i, cmd := range []metadata.Command{
		&metadata.BootstrapCluster{ClusterID: "c"},
		&metadata.RegisterBroker{Node: 1, Incarnation: 1, Session: 1, Start: 1, RPCAddress: "a:1", KafkaAddress: "a:2"},
		&metadata.CreateTopic{Name: protocol.TransactionsTopic, ID: segment.TopicID{1}, Internal: true,
			Partitions: []metadata.Partition{{Replicas: []metadata.Replica{{Node: 1, Incarnation: 9, NodeIncarnation: 1}}}}},
	} {
		command, err := metadata.EncodeCommand(metadata.Origin{}, cmd)
		if err == nil {
			_, err = state.Apply(uint64(i+1), command)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	peers := map[metadata.NodeID]*broker{}
	for _, id := range []metadata.NodeID{2, 1} {
		peers[id] = &broker{id, state.View(), leaders, peers, map[replication.Method]replication.Handler{}}
		first = New(peers[id], slog.New(slog.DiscardHandler))
		first.Serve(handlers(id))
	}
	return first
}

var (
	stamp   = segment.TxnStamp{Term: 3, Offset: 4}
	verify  = VerifyRequest{"id", 1, 2, true, []Partition{{"t", segment.TopicID{7}, 0}}}
	markers = MarkersRequest{segment.Marker{ProducerID: 1, Epoch: 2, Commit: true, Stamp: stamp}, true, verify.Partitions}
)

func TestVerifyReachesTheCoordinator(t *testing.T) {
	unavailable := VerifyResponse{Codes: []int16{kerr.CoordinatorNotAvailable.Code}}
	for leader, want := range map[metadata.NodeID]VerifyResponse{
		1: {[]int16{1}, stamp}, 2: {[]int16{2}, stamp}, 3: unavailable, replication.NoLeader: unavailable,
	} {
		c := connect(t, []metadata.NodeID{leader}, func(id metadata.NodeID) Handlers {
			return Handlers{Verify: func(_ context.Context, r VerifyRequest) VerifyResponse {
				if !reflect.DeepEqual(r, verify) {
					t.Errorf("broker %d got %v", id, r)
				}
				return VerifyResponse{[]int16{int16(id)}, stamp}
			}}
		})
		if got := c.Verify(t.Context(), verify); !reflect.DeepEqual(got, want) {
			t.Errorf("coordinator %d: got %v, want %v", leader, got, want)
		}
	}
}

func TestMarkersReachEachLeader(t *testing.T) {
	c := connect(t, []metadata.NodeID{2, 1, 3, replication.NoLeader, 2}, func(id metadata.NodeID) Handlers {
		return Handlers{WriteMarkers: func(_ context.Context, r MarkersRequest) (codes []int16) {
			if r.Marker != markers.Marker || !r.EpochRaised {
				t.Errorf("broker %d got %v", id, r)
			}
			for _, p := range r.Partitions {
				codes = append(codes, int16(id)*100+int16(p.Number))
			}
			return codes
		}}
	})
	r := markers
	r.Partitions = []Partition{{Number: 0}, {Number: 1}, {Number: 2}, {Number: 3}, {Number: 4}}
	if got, want := c.WriteMarkers(t.Context(), r), []int16{200, 101, kerr.NetworkException.Code, 103, 204}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHeldAddsLeaveRoomForMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		written := make(chan struct{})
		c := connect(t, []metadata.NodeID{2}, func(metadata.NodeID) Handlers {
			return Handlers{
				Verify: func(ctx context.Context, _ VerifyRequest) VerifyResponse {
					select {
					case <-written:
					case <-ctx.Done():
					}
					return VerifyResponse{Codes: []int16{0}}
				},
				WriteMarkers: func(context.Context, MarkersRequest) []int16 { close(written); return []int16{0} },
			}
		})
		var held sync.WaitGroup
		for range methodMemory / requestMemory {
			held.Go(func() { c.Verify(t.Context(), verify) })
		}
		synctest.Wait()
		if code := c.Verify(t.Context(), verify).Codes[0]; code != kerr.CoordinatorNotAvailable.Code {
			t.Errorf("an add beyond the bound got code %d", code)
		}
		if code := c.WriteMarkers(t.Context(), markers)[0]; code != 0 {
			t.Errorf("the marker got code %d", code)
		}
		held.Wait()
		if code := c.Verify(t.Context(), verify).Codes[0]; code != 0 {
			t.Errorf("a later add got code %d", code)
		}
	})
}

func FuzzMessages(f *testing.F) {
	const (
		producer   = "0000000000000001" + "0002" + "01"
		stampBytes = "0000000000000003" + "0000000000000004"
		partitions = "00000001" + "0000000174" + "07000000000000000000000000000000" + "00000000"
	)
	for golden, message := range map[string][]byte{
		"000000026964" + producer + partitions:    verify.encode(),
		producer + stampBytes + "01" + partitions: markers.encode(),
		stampBytes + "00000001" + "ffff":          VerifyResponse{[]int16{-1}, stamp}.encode(),
	} {
		if got := hex.EncodeToString(message); got != golden {
			f.Errorf("got %s, want %s", got, golden)
		}
		f.Add(message)
		f.Add(message[:len(message)-1])
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		same := func(r interface{ encode() []byte }, err error) {
			if err == nil && !bytes.Equal(r.encode(), message) {
				t.Errorf("%x was read as %v", message, r)
			}
		}
		same(decodeVerify(message))
		same(decodeMarkers(message))
		same(decodeResponse(message, 1))
	})
}
