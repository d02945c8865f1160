package server

import (
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// A stopping broker keeps naming the new leader to a producer, instead of closing its connection.
func TestStoppingBrokerRedirectsClients(t *testing.T) {
	configs, brokers, addrs := openThree(t)
	createTopic1(t, apitest.NewClient(t, addrs), "events", 1, 3)
	topic, _ := brokers[0].host.Meta().View().TopicNamed("events")
	const often = 10
	for range 5 { // a machine that is too busy may hold the client up until the broker has gone
		leader := metadata.NodeID(0)
		apitest.Eventually(t, "all replicas are in sync", func() bool {
			info, known := brokers[0].host.Leader(topic.ID, 0)
			leader = info.Node
			return known && len(info.InSync) == len(brokers)
		})
		c, stopped := apitest.Dial(t, addrs[leader-1]), make(chan error, 1)
		if _, served := produceRaw(t, c, "events"); !served { // else the stop may come before the connection is accepted
			t.Fatal("a broker that runs closed the connection")
		}
		go func() { stopped <- brokers[leader-1].Close() }()
		sentOn := 0
		for sentOn < often {
			got, answered := produceRaw(t, c, "events")
			if !answered {
				break
			}
			if got.ErrorCode == kerr.NotLeaderForPartition.Code && got.CurrentLeader.LeaderID > 0 && got.CurrentLeader.LeaderID != int32(leader) {
				sentOn++
				again, err := net.Dial("tcp", addrs[leader-1]) // new connections are served too
				if err != nil {
					break
				}
				c.Close()
				c = &apitest.Client{Conn: again}
			}
		}
		c.Close()
		if err := <-stopped; err != nil {
			t.Fatal(err)
		}
		if sentOn == often {
			return
		}
		brokers[leader-1] = openBroker(t, configs[leader-1])
	}
	t.Error("clients of a broker that stops are not sent on")
}

// produceRaw writes one batch; false if the connection has ended.
func produceRaw(t *testing.T, w *apitest.Client, topic string) (kmsg.ProduceResponseTopicPartition, bool) {
	req := apitest.ProduceRequest(topic, 0, apitest.Batch(0))
	if _, err := w.Write(apitest.Frame(1, req)); err != nil {
		return kmsg.ProduceResponseTopicPartition{}, false
	}
	var prefix [4]byte
	if _, err := io.ReadFull(w, prefix[:]); err != nil {
		return kmsg.ProduceResponseTopicPartition{}, false
	}
	body := make([]byte, binary.BigEndian.Uint32(prefix[:]))
	if _, err := io.ReadFull(w, body); err != nil {
		return kmsg.ProduceResponseTopicPartition{}, false
	}
	return apitest.DecodeResponse(t, req, body[4:]).(*kmsg.ProduceResponse).Topics[0].Partitions[0], true
}
