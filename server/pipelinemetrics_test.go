package server

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// distance is how long a distantConn holds each write.
const distance = 20 * time.Millisecond

// distantConn is a connection to a broker in another zone.
type distantConn struct{ net.Conn }

func (c distantConn) Write(p []byte) (int, error) {
	time.Sleep(distance)
	return c.Conn.Write(p)
}

func dialDistant(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return distantConn{conn}, nil
}

// zones has a leader whose follower is far enough for pipelining.
func (s scraper) zones() {
	rpc := []string{lastingAddress(s.T), lastingAddress(s.T), lastingAddress(s.T)}
	var brokers []*Broker
	for i, address := range rpc {
		config := s.config()
		config.NodeID = int32(i + 1)
		config.RPCAddr = address
		config.Join = rpc
		config.Dial = dialDistant

		b, err := Open(s.Context(), config)
		s.ok(err)
		s.Cleanup(func() { b.Kill() })
		brokers = append(brokers, b)
	}
	for _, b := range brokers {
		awaitReady(s.T, b)
	}
	s.create(brokers[0], "t", []int32{1, 2})

	topic, _ := brokers[0].host.Meta().View().TopicNamed("t")
	leading, _ := brokers[0].host.Leader(topic.ID, 0)
	leader := brokers[leading.Node-1]
	peer := fmt.Sprintf(`{peer="%d"}`, 3-leading.Node)

	s.until(func(got series) string {
		s.writeOverlapping(leader)
		switch {
		case got["replication_round_trip_seconds"+peer] < distance.Seconds():
			return "the round trip is shorter than the link"
		case got["replication_pipeline_limit_bytes"+peer] == 0:
			return "the link has no room"
		case got["replication_pipelined_requests_total"+peer] == 0:
			return "no request was pipelined"
		}
		return ""
	}, leader)

	for _, name := range []string{"replication_round_trip_seconds", "replication_pipeline_limit_bytes", "replication_pipelined_requests_total"} {
		s.moved.Store(familyOf(name+peer), true)
	}
}

// writeOverlapping writes to t while earlier writes are on their way to its follower.
func (s scraper) writeOverlapping(leader *Broker) {
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() { s.write(leader, "t", 0, hourly(time.Now(), 1)) })
		time.Sleep(distance / 3)
	}
	writers.Wait()
}
