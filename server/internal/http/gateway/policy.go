package gateway

// KeepsLatestOfKey reports whether the topic is compacted or keyed, so that a record replaces its key's last.
func (t *Topic) KeepsLatestOfKey() bool {
	return t.meta.Keyed() || t.gateway.config.Limits(t.meta).RequireKeys
}
