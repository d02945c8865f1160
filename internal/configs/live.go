package configs

import (
	"sync"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Live gives the configuration of a broker and its topics in the latest view of the metadata. It is
// safe for concurrent use.
type Live struct {
	*Dynamic
	view func() *metadata.View

	mu     sync.RWMutex
	topics map[segment.TopicID]cachedTopic // guarded by mu
}

// cachedTopic is a parsed topic configuration with its two inputs. Both inputs are immutable and
// are replaced by a change, so comparing the pointers shows whether the entry is stale.
type cachedTopic struct {
	topic  *metadata.Topic
	broker *Broker
	parsed *Topic
}

// NewLive returns the Live of the broker with that id. view returns its latest metadata.
func NewLive(node metadata.NodeID, static *Broker, view func() *metadata.View) *Live {
	return &Live{Dynamic: NewDynamic(node, static), view: view, topics: map[segment.TopicID]cachedTopic{}}
}

// Broker returns the broker's effective configuration.
func (l *Live) Broker() *Broker { return l.At(l.view()) }

// Topic returns a topic's effective configuration. It parses only after a change.
func (l *Live) Topic(t *metadata.Topic) *Topic {
	l.mu.RLock()
	entry := l.topics[t.ID]
	l.mu.RUnlock()
	broker := l.Broker()
	if entry.topic == t && entry.broker == broker {
		return entry.parsed
	}
	parsed := broker.Topic(t.Configs, t.Internal)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.topics[t.ID] = cachedTopic{t, broker, parsed}
	return parsed
}

// Prune drops the cached configurations of the topics that are not in view.
func (l *Live) Prune(view *metadata.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id := range l.topics {
		if _, ok := view.Topic(id); !ok {
			delete(l.topics, id)
		}
	}
}
