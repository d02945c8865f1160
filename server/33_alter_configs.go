package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/configs"
)

// AlterConfigs (key 33). Version 2 brings flexible encoding. Keys that are not named return
// to their defaults, but for read-only ones and millrace.drained; alterconfigs.go has the rest.
func handleAlterConfigs(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.AlterConfigsRequest)
	all := make([]alteration, len(body.Resources))
	for i, want := range body.Resources {
		all[i] = alteration{configResource: configResource{want.ResourceType, want.ResourceName}, whole: true}
		for _, c := range want.Configs {
			all[i].edits = append(all[i].edits, configs.Edit{Name: c.Name, Op: kmsg.IncrementalAlterConfigOpSet, Value: c.Value})
		}
	}
	resp := kmsg.NewPtrAlterConfigsResponse()
	for i, failure := range n.alterConfigs(ctx, r.client, all, body.ValidateOnly) {
		answer := kmsg.NewAlterConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = all[i].kind, all[i].name
		if failure != nil {
			answer.ErrorCode, answer.ErrorMessage = failure.code, failure.text()
		}
		resp.Resources = append(resp.Resources, answer)
	}
	return resp, nil
}
