package clients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/segment"
)

// The defaults of librdkafka.
const (
	socketTimeout  = 60 * time.Second       // socket.timeout.ms
	setupTimeout   = 30 * time.Second       // socket.connection.setup.timeout.ms
	requestTimeout = 30 * time.Second       // request.timeout.ms
	messageTimeout = 5 * time.Minute        // message.timeout.ms
	firstBackoff   = 100 * time.Millisecond // retry.backoff.ms
	longestBackoff = time.Second            // retry.backoff.max.ms
)

// A sparseProducer is a model of librdkafka's producer on one partition, for virtual time. It has the
// trait in which librdkafka differs most from franz-go: it connects only to the brokers that it needs,
// and asks for metadata only where it is connected. It dials another broker for that only when it has
// no connection left.
//
// It is not idempotent, as librdkafka by default. Unlike librdkafka it does one thing at a time.
type sparseProducer struct {
	*application

	// known are the brokers of the last metadata, or the bootstrap addresses.
	known []string
	// conns are the open connections, by address.
	conns map[string]*Conn
	// dialed has the time of the last dial to each address.
	dialed map[string]time.Time

	// leader is the address of the partition's leader, or "". leaderEpoch is the highest seen.
	leader      string
	leaderEpoch int32
}

func (a *application) produceLikeLibrdkafka(ctx context.Context) error {
	p := &sparseProducer{application: a, known: a.Bootstrap, conns: map[string]*Conn{}, dialed: map[string]time.Time{}}
	defer p.disconnectAll()

	for ctx.Err() == nil {
		record := a.nextRecord()
		err := p.deliver(ctx, record)

		switch {
		case err == nil:
			a.acknowledged(record)
		case isRefusal(err):
			a.report.Refused(string(record.Value), err)
		case ctx.Err() == nil:
			a.report.Failed(err)
		}
		pause(ctx, stage.Pause)
	}
	return nil
}

// deliver sends a record until it is acknowledged or refused, or has timed out.
func (p *sparseProducer) deliver(ctx context.Context, record *kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, messageTimeout)
	defer cancel()

	backoff := firstBackoff
	for {
		err := p.produce(ctx, record)
		if err == nil || isRefusal(err) || ctx.Err() != nil {
			return err
		}

		p.report.Failed(err)
		pause(ctx, backoff)
		backoff = min(2*backoff, longestBackoff)
		p.refresh(ctx)
	}
}

// produce sends a record to the leader once, and gives it its offset.
func (p *sparseProducer) produce(ctx context.Context, record *kgo.Record) error {
	if p.leader == "" {
		return fmt.Errorf("the metadata of %q names no leader", slices.Sorted(maps.Keys(p.conns)))
	}

	partition := kmsg.NewProduceRequestTopicPartition()
	partition.Partition = record.Partition
	partition.Records = segment.Build([]segment.Record{{Timestamp: record.Timestamp.UnixMilli(), Value: record.Value}}, segment.BuildOptions{})

	request := kmsg.NewPtrProduceRequest()
	request.Version = 9
	request.Acks = -1
	request.TimeoutMillis = int32(requestTimeout.Milliseconds())
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: record.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{partition}}}

	response, err := p.request(ctx, p.leader, request)
	if err != nil {
		return fmt.Errorf("produce to %s: %w", p.leader, err)
	}

	// librdkafka would keep its other connections, and use them side by side. In the model each that
	// has fallen silent would cost a time-out of its own.
	for address := range p.conns {
		if address != p.leader {
			p.disconnect(address)
		}
	}

	outcome := response.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	record.Offset = outcome.BaseOffset
	return kerr.ErrorForCode(outcome.ErrorCode)
}

// refresh asks one broker for the metadata, and notes the brokers and the leader.
func (p *sparseProducer) refresh(ctx context.Context) {
	request := kmsg.NewPtrMetadataRequest()
	request.Version = 12
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &p.Topic}}

	isBootstrap := len(p.dialed) == 0
	response, err := p.request(ctx, p.chooseInformant(), request)
	if err != nil {
		return
	}
	if isBootstrap {
		// librdkafka closes its connection to a bootstrap address once it knows the brokers.
		p.disconnectAll()
	}

	p.learn(response.(*kmsg.MetadataResponse))
}

// chooseInformant returns a broker with an open connection, or else the one that was dialed longest ago.
func (p *sparseProducer) chooseInformant() string {
	for address, conn := range p.conns {
		if conn.IsClosed() {
			p.disconnect(address)
		}
	}

	open := slices.Collect(maps.Keys(p.conns))
	if len(open) > 0 {
		return open[rand.IntN(len(open))]
	}

	shuffled := slices.Clone(p.known)
	rand.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	return slices.MinFunc(shuffled, func(a, b string) int { return p.dialed[a].Compare(p.dialed[b]) })
}

// learn takes the brokers and the leader from metadata.
func (p *sparseProducer) learn(metadata *kmsg.MetadataResponse) {
	addresses := map[int32]string{}
	for _, broker := range metadata.Brokers {
		addresses[broker.NodeID] = net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	}

	// librdkafka forgets the brokers that the metadata omits. It returns to the bootstrap addresses
	// when all others are down, which the model simplifies by never forgetting those.
	p.known = slices.AppendSeq(slices.Clone(p.Bootstrap), maps.Values(addresses))

	for _, topic := range metadata.Topics {
		for _, partition := range topic.Partitions {
			isOutdated := partition.LeaderEpoch >= 0 && partition.LeaderEpoch < p.leaderEpoch
			if int(partition.Partition) != p.Partition || isOutdated {
				continue
			}
			p.leader = addresses[partition.Leader]
			p.leaderEpoch = max(p.leaderEpoch, partition.LeaderEpoch)
		}
	}
}

// request sends a request to a broker, and connects first if it must. Any error ends the connection.
func (p *sparseProducer) request(ctx context.Context, address string, request kmsg.Request) (kmsg.Response, error) {
	if p.conns[address] == nil {
		err := p.connect(ctx, address)
		if err != nil {
			return nil, err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()

	response, err := p.conns[address].Request(ctx, request)
	if err != nil {
		p.disconnect(address)
		return nil, errors.Join(err, ctx.Err())
	}
	return response, nil
}

// connect opens a connection, and introduces the client as librdkafka does.
func (p *sparseProducer) connect(ctx context.Context, address string) error {
	// librdkafka waits for setupTimeout, but meanwhile dials other brokers for metadata. The model
	// cannot do both, so it gives a silent broker less time.
	ctx, cancel := context.WithTimeout(ctx, setupTimeout/10)
	defer cancel()

	p.dialed[address] = time.Now()
	conn, err := Connect(ctx, p.dial, address, "rdkafka")
	if err != nil {
		return err
	}

	hello := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "librdkafka", ClientSoftwareVersion: "2.12.0"}
	_, err = conn.Request(ctx, hello)
	if err != nil {
		conn.Close()
		return err
	}

	p.conns[address] = conn
	return nil
}

func (p *sparseProducer) disconnect(address string) {
	p.conns[address].Close()
	delete(p.conns, address)
}

func (p *sparseProducer) disconnectAll() {
	for address := range p.conns {
		p.disconnect(address)
	}
}
