package server

import (
	"encoding/json"
	"runtime"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/configs"
	"github.com/millrace/millrace/server/internal/network"
)

// A broker tells "millrace doctor" what the Kafka protocol has no fields for in tagged fields of
// DescribeCluster, and only if the request has a field with the same tag. Brokers and command lines
// of different versions meet, so neither the tags nor the names in the JSON may change.
const (
	// statusTag asks for a brokerStatus, as JSON.
	statusTag uint32 = 10_000
	// clockTag asks for the wall clock, as RFC 3339 text. It has a tag of its own so that the time
	// to gather a status does not count as round trip.
	clockTag uint32 = 10_001
)

// brokerStatus is one broker's view of itself and of its cluster.
type brokerStatus struct {
	Node     int32     `json:"node"`
	Version  string    `json:"version"`
	Go       string    `json:"go"`
	Platform string    `json:"platform"`
	CPUs     int       `json:"cpus"`
	Started  time.Time `json:"started"`

	HTTP string `json:"http"` // the address to listen on; empty for none
	// Local and Remote are the ends of the asking connection as the broker sees them. They tell
	// the client whether addresses are translated on the way.
	Local  string `json:"local"`
	Remote string `json:"remote"`

	FileLimit    int64         `json:"file_limit"`
	OpenSegments int           `json:"open_segments"`
	Replicas     int           `json:"replicas"`
	Limits       []statusLimit `json:"limits"`
	HungDisks    []string      `json:"hung_disks"`
	Brokers      []statusPeer  `json:"brokers"` // all registered ones, this one included
}

// statusLimit is a count and the setting that bounds it.
type statusLimit struct {
	Key     string `json:"key"`
	Of      string `json:"of"` // what is counted, in the plural
	Used    int64  `json:"used"`
	Max     int64  `json:"max"`
	Partial bool   `json:"partial"` // the broker stopped counting; only older brokers do
}

// fileLimitKey is the Key of the connections that the limit of open files allows.
const fileLimitKey = "ulimit -n"

// statusPeer is a registered broker.
type statusPeer struct {
	Node    int32  `json:"node"`
	Version string `json:"version"` // with which it last registered
	RPC     string `json:"rpc"`
	Reached bool   `json:"reached"` // by the broker that was asked
}

// addStatus answers statusTag and clockTag.
func (n *node) addStatus(asked, answer *kmsg.Tags, c *client) {
	asked.Each(func(tag uint32, _ []byte) {
		switch {
		case tag == clockTag:
			answer.Set(tag, n.now().UTC().AppendFormat(nil, time.RFC3339Nano))
		case tag == statusTag && n.status != nil:
			text, _ := json.Marshal(n.status(c)) // texts and numbers
			answer.Set(tag, text)
		}
	})
}

// status comes from memory alone, so that a broker whose disk hangs can still say so.
func (b *Broker) status(c *client) brokerStatus {
	n, files := b.node, network.FileLimit()
	view, own := n.cluster.View(), n.cluster.Node()
	s := brokerStatus{
		Node: int32(own), Version: b.config.Version, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
		CPUs: runtime.GOMAXPROCS(0), Started: b.opened.UTC(), HTTP: b.info.HTTP, Local: c.LocalAddr, Remote: c.RemoteAddr,
		FileLimit: files, OpenSegments: network.MaxOpenSegments(files), HungDisks: []string{},
	}
	for other := range view.Brokers() {
		s.Brokers = append(s.Brokers, statusPeer{
			Node: int32(other.Node), Version: other.Version, RPC: other.RPCAddress, Reached: n.alive(other.Node)})
	}
	for _, hung := range b.host.HungDisks() {
		s.HungDisks = append(s.HungDisks, hung.Folder)
	}
	counts := n.counted.get(n.count)
	s.Replicas = counts.replicas
	settings := n.current()
	limit := func(key, of string, used int) statusLimit {
		return statusLimit{Key: key, Of: of, Used: int64(used), Max: settings.Number(key)}
	}
	connections := limit("max.connections", "connections", b.listener.Connections())
	if own := limit(configs.OwnListener+"max.connections", "connections", int(connections.Used)); own.Max < connections.Max {
		connections = own
	}
	if byFiles := int64(network.MaxConnections(files)); byFiles < connections.Max {
		connections.Key, connections.Max = fileLimitKey, byFiles
	}
	groups, offsets := n.groups.coordinator.Counts()
	s.Limits = []statusLimit{
		limit("millrace.max.topics", "topics", view.TopicCount()), limit("millrace.max.partitions", "partitions", counts.partitions),
		limit("millrace.max.groups", "groups", groups),
		limit("millrace.max.committed.offsets", "committed offsets", offsets), connections,
	}
	return s
}

// countReuse is for how many times the duration of a count its result is reused.
const countReuse = 10

// statusCounts is the part of a status whose cost grows with what the cluster holds.
type statusCounts struct {
	partitions, replicas int
}

func (n *node) count() (c statusCounts) {
	for t := range n.cluster.View().Topics() {
		c.partitions += len(t.Partitions)
		for i := range t.Partitions {
			if _, here := n.cluster.Partition(t.ID, int32(i)); here {
				c.replicas++
			}
		}
	}
	return c
}

// sharedCounts lets one request count at a time, and gives its result to those that follow soon.
// However many clients ask, a broker then spends less than a tenth of its time on counting.
type sharedCounts struct {
	mu    sync.Mutex
	last  statusCounts
	until time.Time
}

func (s *sharedCounts) get(count func() statusCounts) statusCounts {
	s.mu.Lock()
	defer s.mu.Unlock()
	if begin := time.Now(); !begin.Before(s.until) {
		s.last = count()
		s.until = time.Now().Add(countReuse * time.Since(begin))
	}
	return s.last
}
