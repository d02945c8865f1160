package api

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/api/fetch"
)

// ApiVersions (key 18). Version 3 adds the client's name and flexible encoding (of the body; the
// response header stays without tags, so that every client can read it), and 4 lets features start
// at version 0. In version 5 the client names the cluster and broker that it expects, and gets an
// error if the address now belongs to another (KIP-1242).
//
// Supporting the newest version matters: a client whose version is unsupported continues with the
// list from the error response, and never sends its name, from which Fetch learns its codecs.
//
// An unsupported version gets a version 0 response with UNSUPPORTED_VERSION and the full list, from
// which the client chooses again (KIP-511).

// maxSoftwareName bounds how much of the client's software name a connection keeps.
const maxSoftwareName = 128

// versionsHandler serves ApiVersions.
type versionsHandler struct {
	meta  Metadata
	table table
}

func (h *versionsHandler) apiVersions(_ context.Context, r *request) (kmsg.Response, error) {
	resp := kmsg.NewPtrApiVersionsResponse()
	view := h.meta.View()
	for _, row := range h.table {
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = row.key, row.min, row.max
		resp.ApiKeys = append(resp.ApiKeys, k)
	}
	body, ok := r.Body.(*kmsg.ApiVersionsRequest)
	switch {
	case !ok:
		resp.ErrorCode = kerr.UnsupportedVersion.Code
	case body.Version >= 3 && (!softwareName(body.ClientSoftwareName) || !softwareName(body.ClientSoftwareVersion)):
		resp.ErrorCode = kerr.InvalidRequest.Code
		resp.ApiKeys = nil
	case body.Version >= 5 && (body.ClusterID == nil) != (body.NodeID == -1):
		resp.ErrorCode = kerr.InvalidRequest.Code
		resp.ApiKeys = nil
	case body.Version >= 5 && body.ClusterID != nil && !h.is(*body.ClusterID, body.NodeID):
		resp.ErrorCode = kerr.RebootstrapRequired.Code
		resp.ApiKeys = nil
	default:
		addFeatures(resp, view)
		name := fetch.Software(body.ClientSoftwareName, body.ClientSoftwareVersion)
		r.client.software = strings.Clone(name[:min(len(name), maxSoftwareName)])
		r.client.apiVersions = body.Version
		r.client.librdkafka = rules.IsLibrdkafka(body.ClientSoftwareName, body.ClientSoftwareVersion)
		r.client.listed.NameLibrary(body.ClientSoftwareName, body.ClientSoftwareVersion)
	}
	return resp, nil
}

// is reports whether this is the broker that the client expects. A broker that has not joined a
// cluster yet matches any expectation.
func (h *versionsHandler) is(cluster string, id int32) bool {
	own := h.meta.ClusterID()
	return own == "" || cluster == own && id == int32(h.meta.Node())
}

// softwareName applies the rule of KIP-511: letters, digits, '.' and '-', with a
// letter or digit first and last.
func softwareName(name string) bool {
	if name == "" {
		return false
	}
	for i := range len(name) {
		c := name[i]
		word := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !word && (c != '.' && c != '-' || i == 0 || i == len(name)-1) {
			return false
		}
	}
	return true
}
