package share

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

const (
	// maxAutoConfigured leaves some of the metadata's 10,000 configured groups to operators.
	maxAutoConfigured = 9000
	// defaultsWait bounds a change of the metadata, and forgetEvery is the pause between two
	// searches for groups that have expired.
	defaultsWait, forgetEvery = 4 * time.Second, 10 * time.Minute
)

// withGroup is WithShareGroup. A group that it creates gets its defaults first, so that no leader
// delivers without them. own says that the client is one of ours.
func (h *Handler) withGroup(ctx context.Context, id string, create, own bool, use func(*sharegroup.Group) *apierror.Error) *apierror.Error {
	defaults := h.defaultsOfNewGroup(own)
	if create && defaults != "" && id != "" && len(id) <= sharegroup.MaxID {
		h.creating.RLock()
		defer h.creating.RUnlock()
		var failure *apierror.Error
		if create, failure = h.deps.Groups.Lacks(id); failure != nil {
			return failure
		}
		if create {
			if _, err, _ := h.settingDefaults.Do(id, func() (any, error) { return nil, h.setDefaults(ctx, id, defaults) }); err != nil {
				return apierror.New(kerr.CoordinatorNotAvailable, "the defaults of the new queue are not stored yet: "+err.Error())
			}
		}
	}
	return h.deps.Groups.WithShareGroup(ctx, id, create, use)
}

// defaultsOfNewGroup returns the value of QueueDefaultsKey for a group that a client creates, or "" for none.
func (h *Handler) defaultsOfNewGroup(own bool) string {
	switch {
	case own:
		return protocol.AutoDefaults
	case h.deps.Router.View().Level() >= metadata.SafeDefaultsLevel:
		return protocol.AutoKafkaDefaults
	}
	return ""
}

// setDefaults stores the defaults of a new group, unless somebody has chosen them.
func (h *Handler) setDefaults(ctx context.Context, id, defaults string) error {
	ctx, cancel := context.WithTimeout(ctx, defaultsWait)
	defer cancel()
	view := h.deps.RecentView(ctx)
	seen := view.GroupConfigs(id)

	// What an earlier group of this name has left for a Kafka client must not weaken a queue of ours.
	if present, isSet := seen[protocol.QueueDefaultsKey]; isSet && (present == defaults || present != protocol.AutoKafkaDefaults) {
		return nil
	}
	if seen == nil && len(slices.Collect(view.ConfiguredGroups())) >= maxAutoConfigured {
		h.warnOfDefaults(id, "too many groups have configurations; delete unused ones")
		return nil
	}

	configs := map[string]string{}
	maps.Copy(configs, seen)
	configs[protocol.QueueDefaultsKey] = defaults

	change := &metadata.ReplaceGroupConfigs{Group: id, Seen: seen, Configs: configs}
	for _, cmd := range h.deps.Configs.At(view).ChangeGroup(view, change) {
		if _, err := h.deps.ChangeEverywhere(ctx, cmd); err != nil {
			return err
		}
	}
	return nil
}

func (h *Handler) warnOfDefaults(id, cause string) {
	const message = "a new queue keeps Kafka's defaults, which give a failing record up at once; see: millrace group config queue"
	if args, ok := h.warnings.Allow(time.Now(), message, id, []any{"group", id, "cause", cause}); ok {
		h.deps.Logger.Warn(message, args...)
	}
}

// ForgetDefaults undoes setDefaults for those of the groups that are gone. It stops at a failure,
// since forgetExpired tries again.
func (h *Handler) ForgetDefaults(ctx context.Context, ids []string) {
	for _, id := range ids {
		if h.hasLeftDefaults(id) && h.forgetDefaults(ctx, id) != nil {
			return
		}
	}
}

func (h *Handler) hasLeftDefaults(id string) (gone bool) {
	if protocol.IsAutoDefaults(h.deps.Router.View().GroupConfigs(id)[protocol.QueueDefaultsKey]) {
		gone, _ = h.deps.Groups.Lacks(id) // false at any other broker than its coordinator
	}
	return gone
}

func (h *Handler) forgetDefaults(ctx context.Context, id string) error {
	h.creating.Lock()
	defer h.creating.Unlock()
	seen := h.deps.Router.View().GroupConfigs(id)
	if !h.hasLeftDefaults(id) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, defaultsWait)
	defer cancel()
	configs := maps.Clone(seen)
	delete(configs, protocol.QueueDefaultsKey)
	_, err := h.deps.ChangeEverywhere(ctx, &metadata.ReplaceGroupConfigs{Group: id, Seen: seen, Configs: configs})
	return err
}

func (h *Handler) forgetExpired(ctx context.Context) {
	for timeutil.Sleep(ctx, forgetEvery); ctx.Err() == nil; timeutil.Sleep(ctx, forgetEvery) {
		h.ForgetDefaults(ctx, slices.Collect(h.deps.Router.View().ConfiguredGroups()))
	}
}
