package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/internal/credentials"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

const (
	// clockSamples is how often a clock is read. The reading with the shortest round trip counts.
	clockSamples = 5
	// unknownNode stands for the id of a broker that does not tell it.
	unknownNode = -1
)

// probe is what was learned at one address, over connections to that address alone.
type probe struct {
	address string
	err     error // nil if a broker answered
	// rejection explains err if TLS or the login has failed.
	rejection *Finding
	// local and remote are the ends of the connection; not valid if none was made.
	local, remote netip.AddrPort

	cluster    string
	node       int32
	advertised []endpoint
	status     *tags.BrokerStatus // nil from Kafka
	statusText json.RawMessage    // the status as it was sent
	statusErr  error              // the request for the status failed
	clock      *clock
	volumes    []volume
	volumesErr error
}

// endpoint is a broker's address as clients are told it.
type endpoint struct {
	node    int32
	address string
}

// clock says that a broker's clock is ahead of ours by offset, give or take margin.
type clock struct{ offset, margin time.Duration }

// volume is the one of a broker's data directory. Its sizes are -1 if the broker does not tell
// them.
type volume struct {
	dir         string
	total, free int64
	full        string // why the broker rejects records, if it does
	advice      string // what takes the room, if the broker is short of space
}

// runProbe asks the broker at an address, for at most patience.
func runProbe(ctx context.Context, address string, as credentials.Credentials, patience time.Duration) *probe {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	p := &probe{address: address, node: unknownNode}
	var dialed atomic.Pointer[net.Conn]
	var resolved atomic.Bool
	dialer := net.Dialer{Control: func(string, string, syscall.RawConn) error { // runs for each IP address
		resolved.Store(true)
		return nil
	}}
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID(protocol.CommandLineID), kgo.DisableClientMetrics(), as.Login(),
		kgo.Dialer(func(_ context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			dialed.Store(&conn)
			return as.Secure(ctx, conn, address)
		}))
	if err != nil {
		p.err = err
		return p
	}
	defer client.Close()
	broker := client.SeedBrokers()[0]
	if p.err = p.askMetadata(ctx, broker); p.err == nil {
		p.statusErr = p.askStatus(ctx, broker)
		if p.status == nil {
			p.askIdentity(ctx, broker)
		} else {
			p.readClock(ctx, broker)
		}
		p.volumesErr = p.askVolumes(ctx, broker) // last, since it waits if the disk hangs
	}
	if conn := dialed.Load(); conn != nil {
		p.local, p.remote = addrPort((*conn).LocalAddr().String()), addrPort((*conn).RemoteAddr().String())
	}
	if p.err != nil && ctx.Err() != nil && !resolved.Load() && !addrPort(address).IsValid() {
		p.err = &net.DNSError{Err: "the name server did not answer in time", IsTimeout: true}
	}
	return p
}

// addrPort parses IP:PORT, with an IPv4 address in one form whichever kind of socket had it.
func addrPort(text string) netip.AddrPort {
	a, _ := netip.ParseAddrPort(text) // what is no address gives one that is not valid
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}

func (p *probe) askMetadata(ctx context.Context, broker *kgo.Broker) error {
	m, err := ops.MetadataQuery{}.Ask(ctx, broker)
	if err != nil {
		return err
	}
	if m.ClusterID != nil {
		p.cluster = *m.ClusterID
	}
	for _, b := range m.Brokers {
		p.advertised = append(p.advertised, newEndpoint(b.NodeID, b.Host, b.Port))
	}
	return nil
}

func newEndpoint(node int32, host string, port int32) endpoint {
	return endpoint{node, net.JoinHostPort(host, strconv.Itoa(int(port)))}
}

// askStatus also learns of the brokers that are down, which Metadata leaves out.
func (p *probe) askStatus(ctx context.Context, broker *kgo.Broker) error {
	status, d, err := ops.Status(ctx, broker)
	if err != nil {
		return err
	}
	for _, b := range d.Brokers {
		p.advertised = append(p.advertised, newEndpoint(b.NodeID, b.Host, b.Port))
	}
	if status != nil {
		p.status, p.statusText, p.node = status, tags.Get(&d.UnknownTags, tags.Status), status.Node
	}
	return nil
}

// askIdentity finds the id of a broker that sends no status: it describes no broker's settings
// but its own.
func (p *probe) askIdentity(ctx context.Context, broker *kgo.Broker) {
	query := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeBroker, Keys: []string{"broker.id"}}
	for _, node := range nodesOf(p.advertised) {
		query.Names = append(query.Names, strconv.Itoa(int(node)))
	}
	described, err := query.Ask(ctx, broker)
	if err != nil {
		return // the report says that the id is not known
	}
	for _, resource := range described {
		for _, c := range resource.Configs {
			if c.Name != "broker.id" || c.Value == nil {
				continue
			}
			if id, err := strconv.ParseInt(*c.Value, 10, 32); err == nil {
				p.node = int32(id)
			}
		}
	}
}

// readClock assumes that the broker read its clock in the middle of the round trip, which is wrong
// by half of the round trip at most.
func (p *probe) readClock(ctx context.Context, broker *kgo.Broker) {
	for range clockSamples {
		sent := time.Now()
		theirs, err := ops.Clock(ctx, broker)
		margin := time.Since(sent) / 2
		if err != nil {
			return
		}
		if p.clock == nil || margin < p.clock.margin {
			p.clock = &clock{theirs.Sub(sent.Add(margin)), margin}
		}
		if margin > clockWarning/20 { // further trips would use up the time for the disk
			return
		}
	}
}

func (p *probe) askVolumes(ctx context.Context, broker *kgo.Broker) error {
	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would be all
	ops.MarkOptional(ctx, &request.UnknownTags)
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(response.ErrorCode)
	for _, dir := range response.Dirs {
		if failed := kerr.ErrorForCode(dir.ErrorCode); failed != nil {
			err = fmt.Errorf("%s: %w", dir.Dir, failed)
			continue
		}
		p.volumes = append(p.volumes, volume{
			dir: dir.Dir, total: dir.TotalBytes, free: dir.UsableBytes,
			full:   string(tags.Get(&dir.UnknownTags, tags.LowSpace)),
			advice: string(tags.Get(&dir.UnknownTags, tags.SpaceAdvice)),
		})
	}
	return err
}

// isLocal reports whether the connection stayed on this machine.
func (p *probe) isLocal() bool {
	return p.remote.Addr().IsLoopback() || p.remote.Addr() == p.local.Addr()
}
