package gateway

import "github.com/millrace/millrace/replication/metadata"

// IsCompacted reports whether a topic is compacted, by its own settings or by the brokers' default.
func (g *Gateway) IsCompacted(topic *metadata.Topic) bool {
	return g.config.Limits(topic).RequireKeys
}

// KeepsLatestOfKey reports whether the topic is compacted or keyed, so that a record replaces its key's last.
func (t *Topic) KeepsLatestOfKey() bool {
	return t.meta.Keyed() || t.gateway.IsCompacted(t.meta)
}
