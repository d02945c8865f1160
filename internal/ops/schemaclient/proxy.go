package schemaclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// WithoutProxyErrors returns a client for which an error response that is not a registry's is an outage.
// A caller would otherwise take a proxy's 403 or 404 for the registry's last word on a schema.
func (c Client) WithoutProxyErrors() Client {
	return func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
		response, err := c(ctx, request)

		// Some registries lack the route for a schema's subjects, and callers do without.
		isOptional := strings.HasPrefix(request.Target, "/schemas/ids/") && strings.Contains(request.Target, "/versions")
		if err != nil || response.Status == http.StatusOK || isOptional {
			return response, err
		}

		var body struct {
			Code *int `json:"error_code"`
		}
		if json.Unmarshal(response.Body, &body) != nil || body.Code == nil {
			return response, fmt.Errorf("status %d, and the response is not a registry's", response.Status)
		}
		return response, nil
	}
}
