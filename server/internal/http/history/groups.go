package history

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/lag"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// maxWatched bounds the groups whose lag in seconds is sampled. That may read the disk, so it is done
// only for an hour after somebody has looked.
const maxWatched = 200

// Group is the state of a group at its coordinator.
type Group struct {
	ID, State, Type string
	Members         int
	// Lags has an entry for each partition with a commit or a member, or in a list of all groups their sum
	// for each topic.
	Lags []lag.Lag
	// Marks are what a client.Run with DeadLetter has committed beside its offsets.
	Marks rules.RunMarks
}

// IsQueue reports whether it is a share group.
func (g Group) IsQueue() bool { return g.Type == sharegroup.Type }

type groupsRequest struct{ IDs []string }

type groupsResponse struct {
	Groups  []Group
	Loading bool
}

type groupPosition struct {
	group string
	replication.Position
	// isCertain is part of the key, so that the time starts again with the record that makes a lag certain.
	isCertain bool
}

type lagTracker struct {
	meter    lag.Meter
	arrivals lag.Arrivals

	mu      sync.Mutex
	watched map[string]time.Time        // by group: when somebody last looked
	stalled map[groupPosition]time.Time // since when; replaced by each sample, and never changed
}

func (t *lagTracker) positionOf(group string, l lag.Lag) groupPosition {
	return groupPosition{group, l.Position(), t.arrivals.IsCertain(l)}
}

// Groups returns the named groups with each partition's lag in records and seconds, or all groups with
// their lag in records. complete is false if a coordinator is loading, or a broker does not respond.
func (r *Recorder) Groups(ctx context.Context, ids ...string) (all []Group, complete bool) {
	responses, seen := r.groupsOf.AskAll(ctx, peerTimeout, groupsRequest{ids}), map[string]bool{}
	complete = len(responses) == r.config.View().BrokerCount()
	for _, response := range responses {
		complete = complete && !response.Loading
		for _, g := range response.Groups {
			if !seen[g.ID] { // its coordinator may just be changing
				seen[g.ID], all = true, append(all, g)
			}
		}
	}
	return all, complete
}

func (r *Recorder) describeGroups(ctx context.Context, q groupsRequest) groupsResponse {
	response := r.measure(ctx, q.IDs)
	r.lag.mu.Lock()
	defer r.lag.mu.Unlock()
	for i, g := range response.Groups {
		if len(q.IDs) == 0 {
			response.Groups[i].Lags = lag.ByTopic(g.Lags)
		} else if _, watched := r.lag.watched[g.ID]; len(q.IDs) == 1 && !g.IsQueue() && (watched || len(r.lag.watched) < maxWatched) {
			r.lag.watched[g.ID] = time.Now()
		}
	}
	return response
}

// measure describes the groups that this broker coordinates: all, or the named ones with their seconds.
func (r *Recorder) measure(ctx context.Context, ids []string) (response groupsResponse) {
	coordinator, view, members := r.config.Groups, r.config.View(), map[string]int{}
	for _, s := range coordinator.Summaries() {
		if s.Members > 0 {
			members[s.ID] = s.Members
		}
	}
	listed := coordinator.Handle(ctx, &kmsg.ListGroupsRequest{Version: 5}, groups.ClientInfo{}).(*kmsg.ListGroupsResponse)
	response.Loading = listed.ErrorCode != 0
	var queues []Group
	for _, l := range listed.Groups {
		if len(ids) > 0 && !slices.Contains(ids, l.Group) {
			continue
		}
		g := Group{ID: l.Group, State: l.GroupState, Type: l.GroupType, Members: members[l.Group]}
		if g.IsQueue() {
			queues = append(queues, g)
			continue
		}
		offsets := coordinator.UnconfirmedOffsets(g.ID)
		g.Lags = lag.Of(view, g.ID, offsets, coordinator.UnconfirmedAssignment(g.ID))
		for _, o := range offsets {
			g.Marks.Add(o.Topic, o.Metadata)
		}
		response.Groups = append(response.Groups, g)
	}
	var asking sync.WaitGroup
	if len(queues) > 0 {
		asking.Go(func() { response.Loading = !r.fillQueues(ctx, queues) || response.Loading })
	}
	r.fillLags(ctx, response.Groups, len(ids) > 0)
	asking.Wait()
	response.Groups = append(response.Groups, queues...)
	return response
}

func (r *Recorder) fillQueues(ctx context.Context, queues []Group) (complete bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*leaderTimeout)
	defer cancel()
	var ids []string
	for _, g := range queues {
		ids = append(ids, g.ID)
	}
	lags, complete := r.config.Queues(ctx, ids)
	for i, g := range queues {
		queues[i].Lags = lags[g.ID]
	}
	return complete
}

// lagsOf returns the lags of each group that is not a queue.
func lagsOf(all []Group) (lags [][]lag.Lag) {
	for _, g := range all {
		if !g.IsQueue() {
			lags = append(lags, g.Lags)
		}
	}
	return lags
}

func (r *Recorder) fillLags(ctx context.Context, all []Group, dated bool) {
	if len(r.config.Storage.HungDisks()) > 0 {
		return
	}

	lags := lagsOf(all)
	r.lag.meter.Count(ctx, lags...)
	if dated {
		r.lag.meter.Date(ctx, lags...)
	} else {
		r.lag.meter.DateSmall(ctx, lags...)
	}

	r.lag.mu.Lock()
	stalled := r.lag.stalled
	r.lag.mu.Unlock()
	for _, g := range all {
		for i, l := range g.Lags {
			position := r.lag.positionOf(g.ID, l)
			since, known := stalled[position]
			if !known || l.Seconds == 0 || g.Members == 0 {
				continue
			}

			if position.isCertain {
				g.Lags[i].Stalled = time.Since(since)
			} else {
				g.Lags[i].Uncertain = time.Since(since)
			}
		}
	}
}

func (r *Recorder) sampleLag(ctx context.Context) map[Key]float32 {
	view, values, stalled := r.config.View(), map[Key]float32{}, map[groupPosition]time.Time{}
	idOf := func(l lag.Lag) (id segment.TopicID) {
		if t, exists := view.TopicNamed(l.Topic); exists {
			id = t.ID
		}
		return id
	}

	all := r.measure(ctx, nil).Groups
	r.lag.arrivals.Observe(lagsOf(all)...)
	for _, g := range all {
		for _, l := range g.Lags {
			if l.Records > 0 && g.Members > 0 && !g.IsQueue() {
				stalled[r.lag.positionOf(g.ID, l)] = time.Now().Add(-max(l.Stalled, l.Uncertain))
			}
		}
		for _, l := range lag.ByTopic(g.Lags) {
			if l.Records >= 0 {
				values[GroupKey(LagRecords, g.ID, idOf(l))] = float32(l.Records)
			}
		}
	}
	r.lag.mu.Lock()
	r.lag.stalled = stalled
	maps.DeleteFunc(r.lag.watched, func(_ string, at time.Time) bool { return time.Since(at) > Steps*Step })
	watched := slices.Collect(maps.Keys(r.lag.watched))
	r.lag.mu.Unlock()
	if len(watched) == 0 {
		return values
	}
	for _, g := range r.measure(ctx, watched).Groups {
		for _, l := range lag.ByTopic(g.Lags) {
			if l.Seconds >= 0 {
				values[GroupKey(LagSeconds, g.ID, idOf(l))] = float32(l.Seconds)
			}
		}
	}
	return values
}
