package api

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// upgradeOnly is the UpgradeType that asks for no downgrade.
const upgradeOnly = 1

// updateFeatures handles UpdateFeatures (key 57, KIP-584). Version 1 adds the upgrade type and
// ValidateOnly, and 2 drops the results per feature. As in Kafka 4, a request fails as a whole.
//
// Only the cluster level can be updated, and it can only rise. The response waits until the level
// is in force. Any broker serves the request.
func (h *clusterHandlers) updateFeatures(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.UpdateFeaturesRequest)
	ctx, cancel := changeContext(ctx, body.TimeoutMillis)
	defer cancel()
	defer context.AfterFunc(h.meta.stopping, cancel)()
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	failure := checkFeatureUpdates(body.FeatureUpdates)
	if failure == nil && len(body.FeatureUpdates) > 0 {
		failure = h.updateLevel(ctx, body.FeatureUpdates[0], body.ValidateOnly)
		resp.Results = []kmsg.UpdateFeaturesResponseResult{{Feature: protocol.LevelFeature}}
	}
	if failure != nil {
		resp.ErrorCode, resp.ErrorMessage, resp.Results = failure.Code, failure.Text(), nil
	}
	return resp, nil
}

func checkFeatureUpdates(updates []kmsg.UpdateFeaturesRequestFeatureUpdate) *apierror.Error {
	for i, update := range updates {
		switch {
		case update.Feature != protocol.LevelFeature:
			return apierror.New(kerr.InvalidUpdateVersion, fmt.Sprintf("feature %.80q cannot be updated: the only one that can is %s, and the others follow it", update.Feature, protocol.LevelFeature))
		case i > 0:
			return apierror.New(kerr.InvalidRequest, protocol.LevelFeature+" is named more than once")
		}
	}
	return nil
}

func (h *clusterHandlers) updateLevel(ctx context.Context, update kmsg.UpdateFeaturesRequestFeatureUpdate, validateOnly bool) *apierror.Error {
	if failure := h.meta.catchUp(ctx, maxChangeWait); failure != nil {
		return failure
	}
	view, level := h.meta.View(), metadata.Level(update.MaxVersionLevel)
	if downgrade := update.AllowDowngrade || update.UpgradeType > upgradeOnly; downgrade && level > view.TargetLevel() {
		return apierror.New(kerr.InvalidUpdateVersion, fmt.Sprintf("level %d is no downgrade: the cluster is at level %d", level, view.TargetLevel()))
	}
	err := view.CheckUpgrade(level, func(b *metadata.Broker) bool { return h.router.Alive(b.Node) })
	if err == nil && !validateOnly && level > view.TargetLevel() {
		_, err = h.meta.Change(ctx, &metadata.SetLevel{Level: level})
	}
	switch {
	case err != nil:
		return apierror.FromChange(err)
	case validateOnly:
		return nil
	}
	return h.awaitLevel(ctx, level)
}

// awaitLevel waits until a level that was set is in force.
func (h *clusterHandlers) awaitLevel(ctx context.Context, level metadata.Level) *apierror.Error {
	changed := make(chan struct{}, 1)
	defer h.meta.WatchMetadata(changed)()
	for {
		view := h.meta.View()
		if view.Level() >= level {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			var missing []string
			for b := range view.Brokers() {
				if !view.Confirmed(b) {
					missing = append(missing, fmt.Sprint("broker ", b.Node))
				}
			}
			return apierror.New(kerr.RequestTimedOut, fmt.Sprintf("level %d is set, with no way back, and comes into force once it is confirmed by %s",
				level, strings.Join(missing, ", ")))
		}
	}
}
