//go:build interop

package interop

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

const cutOffPrefix = "cutoff-"

var cutOffClients = []string{
	"confluent-kafka-2.16.2", "confluent-kafka-2.16.2-idempotent", "confluent-kafka-1.7.0-debian",
	"java-4.4.0", "kafka-python-3.0.13", franz.name,
}

func init() {
	for _, name := range cutOffClients {
		programNames = append(programNames, cutOffPrefix+name)
	}
}

// TestCutOff: the broker that leads all partitions of a topic and coordinates its group is cut off
// from its peers, but not from the clients. A producer, a consumer and a member go on at the new
// leaders, and so does a member that starts during the cut and knows only that broker.
func TestCutOff(t *testing.T) {
	pattern, err := regexp.Compile(*only)
	check(t, err)
	for _, c := range clients {
		if !slices.Contains(cutOffClients, c.name) || !pattern.MatchString(cutOffPrefix+c.name) {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			install(t, c.name)
			took := leavesCutOffBroker(t, c)
			fmt.Printf("%s: all went on %.1f s after the cut\n", c.name, took.Seconds())
		})
	}
}

// leavesCutOffBroker plays TestCutOff with one client, and returns how long the last driver took.
func leavesCutOffBroker(t *testing.T, c client) time.Duration {
	config := localcluster.Config{Binary: testbinary.Build(t), Ports: freePorts(t, 3)}
	links := routeLinks(t, &config)
	s := newStage(t, config)
	topic := s.createAtVictim(t, "cutoff")
	group := s.atVictim(t, topic, s.admin.FindGroupCoordinators)

	producer := c.start(t, "produce", s.brokers, topic, plain.name)
	readers := []*driver{c.start(t, "offset", s.brokers, topic, 0), c.start(t, "group", s.brokers, topic, group)}
	sent := recordsOf(corpus(0, 2*wave))
	producer.send(t, sent[:wave])
	awaitContents(t, sent[:wave], readers)

	links.cut.Store(true)
	began := time.Now()
	producer.send(t, sent[wave:])
	readers = append(readers, c.start(t, "group", s.nodes.Addrs()[victim-1], topic, "newcomer"))
	awaitContents(t, sent, readers)
	took := time.Since(began)

	// Closing a client is not a part of this test, and may involve the cut-off broker.
	links.cut.Store(false)
	producer.finish(t)
	return took
}

// awaitContents waits until each reader has printed the records, some of them maybe twice.
func awaitContents(t *testing.T, want []record, readers []*driver) {
	t.Helper()
	for _, d := range readers {
		eventually(t, func() error {
			if err := judge(want, distinct(d.read(t), content)); err != nil {
				return fmt.Errorf("%s: %w", d.name, err)
			}
			return nil
		})
	}
}

// createAtVictim makes a topic whose partitions the victim leads.
func (s *stage) createAtVictim(t *testing.T, name string) string {
	t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p := range int32(partitions) {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{victim, 2, 3}})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(t.Context(), s.client)
	check(t, err)
	check(t, kerr.ErrorForCode(response.Topics[0].ErrorCode))

	for n := 1; n <= s.nodes.Nodes(); n++ {
		eventually(t, func() error {
			_, err := s.leaders(t, n, name)
			return err
		})
	}
	return name
}

// links stands at the brokers' addresses for each other. While cut is set, it swallows all that the
// victim and its peers send to each other.
type links struct {
	cut     atomic.Bool
	passing sync.WaitGroup
}

// routeLinks makes the brokers of a configuration reach each other through links.
func routeLinks(t *testing.T, config *localcluster.Config) *links {
	l := &links{}
	t.Cleanup(l.passing.Wait)

	var addresses []string
	for i, ports := range config.Ports {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		t.Cleanup(func() { listener.Close() })
		addresses = append(addresses, listener.Addr().String())
		l.passing.Go(func() { l.accept(listener, i+1, ports.RPC) })
	}

	config.Join = func(int) []string { return addresses }
	config.NodeArgs = func(n int) []string { return []string{"--rpc-advertise", addresses[n-1]} }
	return l
}

func (l *links) accept(listener net.Listener, node, port int) {
	for {
		dialer, err := listener.Accept()
		if err != nil {
			return
		}
		l.passing.Go(func() { l.pass(dialer, node, port) })
	}
}

// pass connects a broker that has dialed to the node at a port, until one of them ends the connection.
func (l *links) pass(dialer net.Conn, node, port int) {
	defer dialer.Close()

	// The handshake has the dialer's id in its bytes 16 to 20.
	hello := make([]byte, 20)
	if _, err := io.ReadFull(dialer, hello); err != nil {
		return
	}
	ofVictim := node == victim || binary.BigEndian.Uint32(hello[16:]) == victim

	acceptor, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return
	}
	defer acceptor.Close()
	toAcceptor := &linkEnd{conn: acceptor, isCut: func() bool { return ofVictim && l.cut.Load() }}
	toDialer := &linkEnd{conn: dialer, isCut: toAcceptor.isCut}
	if _, err := toAcceptor.Write(hello); err != nil {
		return
	}

	l.passing.Go(func() {
		defer dialer.Close()
		_, _ = io.Copy(toDialer, acceptor)
	})
	_, _ = io.Copy(toAcceptor, dialer)
}

// linkEnd writes to a connection unless its link is cut.
type linkEnd struct {
	conn    net.Conn
	isCut   func() bool
	hasLost bool
}

func (e *linkEnd) Write(data []byte) (int, error) {
	if e.isCut() {
		e.hasLost = true
		return len(data), nil
	}
	if e.hasLost {
		return 0, errors.New("the connection has lost bytes, and cannot go on")
	}
	return e.conn.Write(data)
}
