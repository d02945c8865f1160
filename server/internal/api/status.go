package api

import (
	"encoding/json"
	"runtime"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/groups"
	"github.com/millrace/millrace/server/internal/api/share"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/transactions"
)

// "millrace doctor" and "millrace cluster upgrade" get what the Kafka protocol has no fields for
// from tagged fields of DescribeCluster. The response has such a field only if the request has one
// with the same tag. Brokers and CLIs of different versions meet, so neither the tags nor the JSON
// names may change.
const (
	// statusTag asks for a brokerStatus, as JSON.
	statusTag = tags.Status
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

	// Level is the cluster level in force, TargetLevel the one that was last set, and MaxLevel the
	// highest that this broker supports.
	Level       metadata.Level `json:"level"`
	TargetLevel metadata.Level `json:"target_level"`
	MaxLevel    metadata.Level `json:"max_level"`

	RPCListen string `json:"rpc_listen"` // the address at which it listens for brokers

	HTTP  string `json:"http"` // the address to listen on; empty for none
	HTTPS bool   `json:"https"`
	// Local and Remote are the ends of the asking connection as the broker sees them. They tell
	// the client whether addresses are translated on the way.
	Local  string `json:"local"`
	Remote string `json:"remote"`

	Memory       statusMemory `json:"memory"`
	FileLimit    int64        `json:"file_limit"`
	OpenSegments int          `json:"open_segments"`
	Replicas     int          `json:"replicas"`
	Limits       []tags.Limit `json:"limits"`
	HungDisks    []string     `json:"hung_disks"`
	Brokers      []statusPeer `json:"brokers"` // all registered ones, this one included

	Security Security       `json:"security"`
	Warnings []tags.Warning `json:"warnings,omitempty"`
	// CertificatesExpire is when the first certificate or CA in force expires.
	CertificatesExpire time.Time `json:"certificates_expire,omitzero"`
}

// statusMemory is the broker's memory and its largest budgets, in bytes.
type statusMemory struct {
	Limit    int64 `json:"limit"` // 0 for none
	Minimum  int64 `json:"minimum"`
	Requests int64 `json:"requests"`
	HTTP     int64 `json:"http"`
	Cache    int64 `json:"cache"`
	Replicas int64 `json:"replicas"` // an estimate of what they take
}

// fileLimitKey is the Key of the connections that the limit of open files allows.
const fileLimitKey = "ulimit -n"

// statusPeer is a registered broker.
type statusPeer struct {
	Node    int32  `json:"node"`
	Version string `json:"version"` // with which it last registered
	RPC     string `json:"rpc"`
	Reached bool   `json:"reached"` // by the broker that was asked
	// MaxLevel is the highest level of that version. Confirmed is false while the target level
	// waits for the broker.
	MaxLevel  metadata.Level `json:"max_level"`
	Confirmed bool           `json:"confirmed"`
}

// Process is what a status reports about the broker beyond the handlers' own state.
type Process struct {
	Version     string
	Started     time.Time
	RPC         string         // the address at which the broker listens for others
	HTTP        string         // the HTTP listener's address, or ""
	Connections int            // open client connections
	ByListener  map[string]int // Connections by the name of their listener
	HungDisks   []string       // the directories whose disks hang

	Security           Security
	HTTPS              bool
	CertificatesExpire time.Time // zero without certificates
	Warnings           []tags.Warning
}

// statusReporter builds the brokerStatus.
type statusReporter struct {
	router       *routing.Router
	configs      *configs.Live
	groups       *groups.Coordinator
	transactions *transactions.Coordinator
	share        *share.Handler
	process      func() Process
	switches     func() metadata.Switches
	counted      sharedCounts
}

// addTags sets the fields statusTag and clockTag in the response if the request has them.
func (r *statusReporter) addTags(asked, response *kmsg.Tags, c *client) {
	asked.Each(func(tag uint32, _ []byte) {
		switch {
		case tag == clockTag:
			response.Set(tag, time.Now().UTC().AppendFormat(nil, time.RFC3339Nano))
		case tag == statusTag:
			text, _ := json.Marshal(r.status(c)) // strings and numbers cannot fail
			response.Set(tag, text)
		}
	})
}

// status reads only memory, so that a broker whose disk hangs can still report that.
func (r *statusReporter) status(c *client) brokerStatus {
	process, files := r.process(), network.FileLimit()
	view, own := r.router.View(), r.router.Node()
	s := brokerStatus{
		Node: int32(own), Version: process.Version, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
		CPUs: runtime.GOMAXPROCS(0), Started: process.Started.UTC(), HTTP: process.HTTP, Local: c.LocalAddr, Remote: c.RemoteAddr,
		FileLimit: files, OpenSegments: network.MaxOpenSegments(files), HungDisks: append([]string{}, process.HungDisks...),
		Level: view.Level(), TargetLevel: view.TargetLevel(), MaxLevel: metadata.NewestLevel,
		RPCListen: process.RPC, HTTPS: process.HTTPS, CertificatesExpire: process.CertificatesExpire, Warnings: process.Warnings,
	}
	s.Security = r.completeSecurity(process.Security, view)
	for other := range view.Brokers() {
		release, highest := metadata.SplitVersion(other.Version)
		s.Brokers = append(s.Brokers, statusPeer{Node: int32(other.Node), Version: release, RPC: other.RPCAddress,
			Reached: r.router.Alive(other.Node), MaxLevel: highest, Confirmed: view.Confirmed(other)})
	}
	counts := r.counted.get(r.count)
	s.Replicas = counts.replicas
	budgets := r.configs.Static().Budgets()
	s.Memory = statusMemory{Limit: budgets.Memory, Requests: r.configs.Static().RequestMemory, HTTP: 2 * budgets.HTTP, Cache: budgets.Cache,
		Minimum: configs.MinMemory, Replicas: int64(s.Replicas) * configs.ReplicaBytes}
	settings := r.configs.Broker()
	connections := tags.Limit{Key: "max.connections", Of: "connections", Used: int64(process.Connections), Max: settings.Number("max.connections")}
	if own, key, _ := settings.ListenerLimits(c.Listener); int64(own) < connections.Max {
		connections.Key, connections.Used, connections.Max = key, int64(process.ByListener[c.Listener]), int64(own)
	}
	if byFiles := int64(network.MaxConnections(files)); byFiles < connections.Max {
		connections.Key, connections.Used, connections.Max = fileLimitKey, int64(process.Connections), byFiles
	}
	s.Limits = append(r.limits(counts), connections)
	return s
}

// countReuse is how long a count is reused, as a multiple of the time that it took.
const countReuse = 10

// statusCounts is the part of a status whose cost grows with what the cluster holds.
type statusCounts struct {
	partitions, replicas, transactionalIDs, transactions int
}

func (r *statusReporter) count() (c statusCounts) {
	c.transactionalIDs, c.transactions = r.transactions.Counts()
	for t := range r.router.View().Topics() {
		c.partitions += len(t.Partitions)
		for i := range t.Partitions {
			if _, here := r.router.Replica(t.ID, int32(i)); here {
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
