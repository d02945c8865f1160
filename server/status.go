package server

import (
	"encoding/json"
	"runtime"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/brokerstatus"
)

// offsetCountTime bounds how long a status counts committed offsets, of which there may be
// millions.
const offsetCountTime = 500 * time.Millisecond

// addStatus answers the tagged fields of package brokerstatus.
func (n *node) addStatus(asked, answer *kmsg.Tags, c *client) {
	asked.Each(func(tag uint32, _ []byte) {
		switch {
		case tag == brokerstatus.ClockTag:
			answer.Set(tag, n.now().UTC().AppendFormat(nil, time.RFC3339Nano))
		case tag == brokerstatus.Tag && n.status != nil:
			text, _ := json.Marshal(n.status(c)) // texts and numbers
			answer.Set(tag, text)
		}
	})
}

// status comes from memory alone, so that a broker whose disk hangs can still say so.
func (b *Broker) status(c *client) brokerstatus.Status {
	n, files := b.node, fileLimit()
	view, own := n.cluster.View(), n.cluster.Node()
	s := brokerstatus.Status{
		Node: int32(own), Version: b.config.Version, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
		CPUs: runtime.GOMAXPROCS(0), Started: b.opened.UTC(), HTTP: b.info.HTTP, Local: c.local, Remote: c.remote,
		FileLimit: files, OpenSegments: openSegments(files), HungDisks: []string{},
	}
	for other := range view.Brokers() {
		s.Brokers = append(s.Brokers, brokerstatus.Broker{
			Node: int32(other.Node), Version: other.Version, RPC: other.RPCAddress, Reached: n.alive(other.Node)})
	}
	for _, hung := range b.host.HungDisks() {
		s.HungDisks = append(s.HungDisks, hung.Folder)
	}
	partitions := 0
	for t := range view.Topics() {
		partitions += len(t.Partitions)
		for i := range t.Partitions {
			if _, here := n.cluster.Partition(t.ID, int32(i)); here {
				s.Replicas++
			}
		}
	}
	settings := n.current()
	limit := func(key, of string, used int) brokerstatus.Limit {
		return brokerstatus.Limit{Key: key, Of: of, Used: int64(used), Max: settings.number(key)}
	}
	connections := limit("max.connections", "connections", b.listener.connections())
	if own := limit(ownListener+"max.connections", "connections", int(connections.Used)); own.Max < connections.Max {
		connections = own
	}
	if byFiles := int64(openConnections(files)); byFiles < connections.Max {
		connections.Key, connections.Max = brokerstatus.FileLimitKey, byFiles
	}
	groups := n.groups.coordinator.Summaries()
	offsets := limit("millrace.max.committed.offsets", "committed offsets", 0)
	begin := time.Now()
	for _, group := range groups {
		if offsets.Partial = time.Since(begin) > offsetCountTime; offsets.Partial {
			break
		}
		offsets.Used += int64(len(n.groups.coordinator.UnconfirmedOffsets(group.ID)))
	}
	s.Limits = []brokerstatus.Limit{
		limit("millrace.max.topics", "topics", view.TopicCount()), limit("millrace.max.partitions", "partitions", partitions),
		limit("millrace.max.groups", "groups", len(groups)), offsets, connections,
	}
	return s
}
