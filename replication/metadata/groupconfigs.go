package metadata

import (
	"iter"
	"maps"
)

const (
	// maxConfiguredGroups and maxConfiguredGroupID bound what groups add to every snapshot. Nothing
	// but a user removes the configurations of a group.
	maxConfiguredGroups  = 10_000
	maxConfiguredGroupID = 1024
)

// ReplaceGroupConfigs is a compare-and-swap of all configurations of a group, like
// [ReplaceConfigs]. The group need not exist: the metadata knows nothing else about groups.
//
//	u32 length, group id | seen, configs: each as in codeTopic
type ReplaceGroupConfigs struct {
	// Group is the group's id.
	Group string
	// Seen are the configurations from which the new ones were made.
	Seen map[string]string
	// Configs are the new ones.
	Configs map[string]string
}

func (*ReplaceGroupConfigs) number() number { return numberGroupConfigs }

func (r *ReplaceGroupConfigs) fields(c *coder) {
	c.text(&r.Group)
	c.configs(&r.Seen)
	c.configs(&r.Configs)
}

func (r *ReplaceGroupConfigs) apply(d *draft) Result {
	present := d.GroupConfigs(r.Group)
	switch {
	case d.TargetLevel() < consumerGroupsLevel: // a snapshot of that level would lose them
		return reject(LevelTooLow, "the configuration of a group needs cluster level %d", consumerGroupsLevel)
	case r.Group == "" || len(r.Group) > maxConfiguredGroupID:
		return reject(Malformed, "a group id of %d bytes cannot have configurations: want 1 to %d", len(r.Group), maxConfiguredGroupID)
	case len(r.Configs) > MaxConfigs:
		return reject(Malformed, "%d configurations, at most %d", len(r.Configs), MaxConfigs)
	case !maps.Equal(present, r.Seen):
		return reject(ConfigsChanged, "the configurations were changed meanwhile")
	case present == nil && len(r.Configs) > 0 && tableSize(d.groupConfigs) >= maxConfiguredGroups:
		return reject(Malformed, "%d groups have configurations, which is the limit: delete those of groups that are gone", maxConfiguredGroups)
	}
	d.setGroupConfigs(r.Group, r.Configs)
	return Result{}
}

// setGroupConfigs replaces the configurations of a group. Without any it has no entry, so that
// equal states have equal bytes.
func (d *draft) setGroupConfigs(group string, configs map[string]string) {
	if len(configs) == 0 {
		d.groupConfigs = tableRemove(d.groupConfigs, []byte(group))
		return
	}
	d.groupConfigs = tablePut(d.groupConfigs, []byte(group), configs)
}

// GroupConfigs returns the configurations that are set for a group, or nil.
func (v *View) GroupConfigs(group string) map[string]string {
	configs, _ := tableGet(v.groupConfigs, []byte(group))
	return configs
}

// ConfiguredGroups yields the ids of the groups that have configurations, in ascending order.
func (v *View) ConfiguredGroups() iter.Seq[string] {
	return func(yield func(string) bool) {
		for group := range tableAll(v.groupConfigs) {
			if !yield(string(group)) {
				return
			}
		}
	}
}

// groupConfigs are the configurations of a group in snapshots.
type groupConfigs struct {
	group   string
	configs map[string]string
}

func codeGroupConfigs(c *coder, g *groupConfigs) {
	c.text(&g.group)
	c.configs(&g.configs)
}
