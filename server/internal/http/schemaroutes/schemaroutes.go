// Package schemaroutes is the schema registry on the HTTP port. It passes each request to this
// broker's Kafka API, so both ports share rights, quotas and the audit.
package schemaroutes

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
	"github.com/millrace/millrace/server/internal/http/web"
	"github.com/millrace/millrace/server/internal/registry"
)

// Add adds the registry's paths to a table of routes.
func Add(routes map[string]http.Handler, server *web.Server) {
	handler := server.Handler(web.Program, serve, fail)
	for _, root := range registry.Roots() {
		routes["/"+root], routes["/"+root+"/"] = handler, handler
	}
}

func serve(c *web.Call) (err error) {
	request := schemas.Request{Method: c.R.Method, Target: c.R.URL.RequestURI()}
	if c.R.ContentLength != 0 {
		if request.Body, err = c.Body(); err != nil {
			return err
		}
	}
	response, err := c.Server.Gateway.Registry(c.Subject)(c.R.Context(), request)
	if err == nil {
		err = c.Reserve(len(response.Body))
	}
	if err != nil {
		return err
	}
	c.W.Header().Set("Content-Type", schemas.MediaType)
	c.W.WriteHeader(response.Status)
	_, _ = c.Write(response.Body) // fails only if the client is gone
	return nil
}

func fail(c *web.Call, p *web.Problem) {
	if p.Status == http.StatusRequestEntityTooLarge {
		p.Hint = fmt.Sprintf("a schema may have %d MiB", schemaformat.MaxSchemaBytes>>20)
	}
	c.AdviseRetry(p)
	c.W.Header().Set("Content-Type", schemas.MediaType)
	c.Respond(p.Status, schemas.Error{Code: p.Status, Message: strings.TrimSuffix(p.Message+"; "+p.Hint, "; ")})
}
