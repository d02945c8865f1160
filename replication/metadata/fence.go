package metadata

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/segment"
)

// The fence ends the writes to a topic before it is deleted, so that the archive's last point has all
// its records (docs/internals/archive.md#deleting-a-topic). It is a configuration that no client can
// see or set.
const (
	fenceKey = "millrace.deletion.fence"
	// sealPrefix begins the value of a sealed fence, and the brokers' Starts follow as JSON. Any other
	// value is a unique token.
	sealPrefix = "sealed "
)

// fencesSuffix follows the release in the registered version of a broker that obeys fences. The level
// cannot tell, since brokers of both kinds have supported level 8.
const fencesSuffix = "+fences"

// CurrentVersion returns the text for [RegisterBroker.Version] of a release with all that this build
// supports.
func CurrentVersion(release string) string { return JoinVersion(release+fencesSuffix, NewestLevel) }

// ObeysFences reports whether the broker was last started with a release that ends a fenced topic's writes.
func (b *Broker) ObeysFences() bool { return strings.Contains(b.Version, fencesSuffix+levelsSuffix) }

// Starts has the [Broker.Start] of each broker at one time, or 0 for one that ignores fences.
type Starts map[NodeID]uint64

// Starts returns those of the registered brokers.
func (v *View) Starts() Starts {
	starts := Starts{}
	for b := range v.Brokers() {
		starts[b.Node] = 0
		if b.ObeysFences() {
			starts[b.Node] = b.Start
		}
	}
	return starts
}

// FindIgnoringFences returns a broker that may have ignored fences since an earlier view, if there is
// one. A broker registers before it runs a replica, so none is missed. Such a broker ran below the floor.
func (v *View) FindIgnoringFences(since Starts) (_ NodeID, found bool) {
	for _, starts := range []Starts{since, v.Starts()} {
		for _, node := range slices.Sorted(maps.Keys(starts)) {
			if starts[node] == 0 {
				return node, true
			}
		}
	}

	return 0, false
}

// Fenced reports whether a deletion has ended the topic's writes.
func (t *Topic) Fenced() bool { return t.Configs[fenceKey] != "" }

// Sealed reports whether the topic is fenced, and its deletion can no longer be given up.
func (t *Topic) Sealed() bool { return strings.HasPrefix(t.Configs[fenceKey], sealPrefix) }

// ConfigsWithoutFence returns a copy of the configurations that clients have set.
func (t *Topic) ConfigsWithoutFence() map[string]string {
	configs := map[string]string{}
	maps.Copy(configs, t.Configs)
	delete(configs, fenceKey)
	return configs
}

// Fence returns the command that fences the topic. No other fence may ever have the same token. Like
// the next two, it is rejected with [ConfigsChanged] unless the configurations are still those of t.
func (t *Topic) Fence(token string) Command {
	configs := t.ConfigsWithoutFence()
	configs[fenceKey] = token
	return &ReplaceConfigs{Topic: t.ID, Seen: t.Configs, Configs: configs}
}

// Seal returns the command that seals the topic's fence, given the brokers' starts from before the fence.
func (t *Topic) Seal(starts Starts) Command {
	text, _ := json.Marshal(starts) // numbers cannot fail
	return t.Fence(sealPrefix + string(text))
}

// SealedStarts returns what was given to [Topic.Seal]. t must be sealed.
func (t *Topic) SealedStarts() (starts Starts) {
	text := strings.TrimPrefix(t.Configs[fenceKey], sealPrefix)
	_ = json.Unmarshal([]byte(text), &starts) // Seal has written it
	return starts
}

// LiftFence returns the command that lets the topic take writes again.
func (t *Topic) LiftFence() Command {
	return &ReplaceConfigs{Topic: t.ID, Seen: t.Configs, Configs: t.ConfigsWithoutFence()}
}

// WritesEnded reports whether a topic is fenced, or is deleted while a broker may still have replicas.
func (v *View) WritesEnded(id segment.TopicID) bool {
	if t, exists := v.Topic(id); exists {
		return t.Fenced()
	}

	_, deleted := v.Deletion(id)
	return deleted
}
