package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/timeutil"
)

// side is one of the two clusters.
type side int

const (
	source side = iota
	target
)

// explain adds the side to an error, and the remedy for a missing right.
func (s side) explain(err error) error {
	if err == nil {
		return nil
	}
	name := [...]string{"source", "target"}[s]
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		rights := [...]string{"Read", "Read, Write, Alter and Delete"}[s]
		return fmt.Errorf("the user on the %s needs %s on the topic: %w", name, rights, err)
	}
	return fmt.Errorf("on the %s: %w", name, err)
}

// leader is a partition's leader, or the reason why none is known. It is zero before any lookup.
type leader struct {
	node, epoch int32
	address     string
	err         error
}

// leaders is what one Metadata response says.
type leaders struct {
	partitions map[Partition]leader
	topics     map[string]error
	counts     map[string]int // of partitions
}

func (l leaders) of(p Partition) leader {
	found, ok := l.partitions[p]
	if err := l.topics[p.Topic]; err != nil || !ok {
		return leader{err: cmp.Or(err, error(kerr.LeaderNotAvailable))}
	}
	return found
}

// findLeaders looks topics up by name. One with another ID counts as unknown, unless either is zero.
func findLeaders(ctx context.Context, cluster kmsg.Requestor, ids map[string][16]byte) (leaders, error) {
	if len(ids) == 0 {
		return leaders{}, nil
	}
	response, err := ops.MetadataQuery{Topics: slices.Collect(maps.Keys(ids))}.Ask(ctx, cluster)
	if err != nil {
		return leaders{}, err
	}
	found, addresses := leaders{map[Partition]leader{}, map[string]error{}, map[string]int{}}, map[int32]string{}
	for _, b := range response.Brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	for _, t := range response.Topics {
		name := *cmp.Or(t.Topic, new(""))
		found.topics[name], found.counts[name] = kerr.ErrorForCode(t.ErrorCode), len(t.Partitions)
		if t.ErrorCode == 0 && t.TopicID != [16]byte{} && cmp.Or(ids[name], t.TopicID) != t.TopicID {
			found.topics[name] = kerr.UnknownTopicOrPartition
		}
		for _, p := range t.Partitions {
			if address := addresses[p.Leader]; address != "" {
				found.partitions[Partition{name, p.Partition}] = leader{node: p.Leader, epoch: p.LeaderEpoch, address: address}
			}
		}
	}
	return found, nil
}

// anyBroker is a client whose requests end with their context, even if a broker hangs.
type anyBroker struct{ client *kgo.Client }

// Request implements [kmsg.Requestor].
func (a anyBroker) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	response, _, err := ops.KgoTransport(a.client).Request(ctx, request)
	return response, err
}

// watch keeps the leaders of one side up to date.
func (c *Copier) watch(ctx context.Context, s side) {
	for ctx.Err() == nil {
		_ = c.refresh(ctx, s) // the partitions that have no leader report the error
		timeutil.Sleep(ctx, 2*c.times.retry)
		pause(ctx, c.times.refresh, c.stale[s])
	}
}

var errNewLeader = errors.New("the partition has a new leader")

// refresh looks up the leaders of one side, and ends the attempts that use others.
func (c *Copier) refresh(ctx context.Context, s side) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	c.mu.Lock()
	partitions := c.partitions
	c.mu.Unlock()
	ids := map[string][16]byte{}
	for _, p := range partitions {
		ids[p.Topic] = p.ids[s]
	}
	found, err := findLeaders(ctx, anyBroker{c.clients[s]}, ids)
	for _, p := range partitions {
		p.mu.Lock()
		was, now := p.leaders[s], found.of(p.Partition)
		if err != nil {
			if now = was; was.address == "" {
				now.err = err
			}
		}
		p.leaders[s] = now
		if was == (leader{}) || was.address != now.address || was.node != now.node || was.epoch != now.epoch {
			p.interrupt(errNewLeader)
			signal(p.moved)
		}
		if s == source {
			p.noteMissing(now.err == kerr.UnknownTopicOrPartition, c.times.missing)
		}
		p.mu.Unlock()
	}
	return s.explain(err)
}

// pause waits for a time, or until it is woken.
func pause(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
}

func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// locate returns a reader at the leader of one partition.
func locate(ctx context.Context, client *kgo.Client, p Partition, id [16]byte) (logReader, error) {
	found, err := findLeaders(ctx, anyBroker{client}, map[string][16]byte{p.Topic: id})
	l := found.of(p)
	if err = cmp.Or(err, l.err); err != nil {
		return logReader{}, err
	}
	return logReader{replica{p, id, l.epoch}, client.Broker(int(l.node))}, nil
}
