package api

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listConfigResources handles ListConfigResources (key 74, KIP-1142). Version 0 lists client
// metrics subscriptions, of which there are none. Version 1 lists the requested types, or all:
// topics, brokers, their loggers, and the groups that have configs.
func (h *configHandlers) listConfigResources(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.ListConfigResourcesRequest)
	resp := kmsg.NewPtrListConfigResourcesResponse()
	if body.Version == 0 {
		return resp, nil
	}
	for _, kind := range body.ResourceTypes {
		switch kmsg.ConfigResourceType(kind) {
		case kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger,
			kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeGroupConfig:
		default:
			resp.ErrorCode = kerr.UnsupportedVersion.Code // as Kafka: a new type comes with a new version
			return resp, nil
		}
	}
	wanted := func(kind int8) bool { return len(body.ResourceTypes) == 0 || slices.Contains(body.ResourceTypes, kind) }
	add := func(kind int8, name string) {
		resp.ConfigResources = append(resp.ConfigResources, kmsg.ListConfigResourcesResponseConfigResource{Type: kind, Name: name})
	}
	view := h.meta.recentView(ctx)
	for _, kind := range []int8{int8(kmsg.ConfigResourceTypeBrokerLogger), int8(kmsg.ConfigResourceTypeBroker)} {
		for b := range view.Brokers() {
			if wanted(kind) {
				add(kind, strconv.Itoa(int(b.Node)))
			}
		}
	}
	if kind := int8(kmsg.ConfigResourceTypeTopic); wanted(kind) {
		for t := range view.Topics() {
			add(kind, t.Name)
		}
	}
	if kind := int8(kmsg.ConfigResourceTypeGroupConfig); wanted(kind) {
		for group := range view.ConfiguredGroups() {
			add(kind, group)
		}
	}
	return resp, nil
}
