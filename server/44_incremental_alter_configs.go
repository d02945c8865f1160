package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// IncrementalAlterConfigs (key 44, KIP-339). Version 1 brings flexible encoding. Keys that
// are not named stay as they are; alterconfigs.go has the rest.
func handleIncrementalAlterConfigs(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.IncrementalAlterConfigsRequest)
	all := make([]alteration, len(body.Resources))
	for i, want := range body.Resources {
		all[i] = alteration{configResource: configResource{want.ResourceType, want.ResourceName}, edits: want.Configs}
	}
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i, failure := range n.alterConfigs(ctx, r.client, all, body.ValidateOnly) {
		answer := kmsg.NewIncrementalAlterConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = all[i].kind, all[i].name
		if failure != nil {
			answer.ErrorCode, answer.ErrorMessage = failure.code, failure.text()
		}
		resp.Resources = append(resp.Resources, answer)
	}
	return resp, nil
}
