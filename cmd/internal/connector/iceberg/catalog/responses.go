package catalog

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// object is a JSON object.
type object = map[string]any

// response is a status, with a body unless that is nil.
type response struct {
	status int
	body   object
}

var noContent = response{status: http.StatusNoContent}

func success(body object) response { return response{status: http.StatusOK, body: body} }

// exception is a kind of the specification's IcebergErrorResponse. Clients go by both fields.
type exception struct {
	status int
	name   string
}

var (
	notAuthorized   = exception{http.StatusUnauthorized, "NotAuthorizedException"}
	forbidden       = exception{http.StatusForbidden, "ForbiddenException"}
	noSuchRoute     = exception{http.StatusNotFound, "NotFoundException"}
	noSuchNamespace = exception{http.StatusNotFound, "NoSuchNamespaceException"}
	noSuchTable     = exception{http.StatusNotFound, "NoSuchTableException"}
	noSuchView      = exception{http.StatusNotFound, "NoSuchViewException"}
	serverError     = exception{http.StatusInternalServerError, "InternalServerError"}
	unavailable     = exception{http.StatusServiceUnavailable, "ServiceUnavailableException"}
)

func (e exception) withMessage(format string, args ...any) response {
	model := object{"code": e.status, "type": e.name, "message": fmt.Sprintf(format, args...)}
	return response{status: e.status, body: object{"error": model}}
}

// oauthError returns an error of the route for tokens, which has the form of RFC 6749.
func oauthError(status int, code, description string) response {
	return response{status: status, body: object{"error": code, "error_description": description}}
}

func (r response) write(w http.ResponseWriter) {
	header := w.Header()
	header.Set("Content-Type", "application/json")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Cache-Control", "no-store")
	if r.status == http.StatusUnauthorized {
		header.Set("WWW-Authenticate", `Bearer realm="millrace"`)
	}

	w.WriteHeader(r.status)
	if r.body != nil {
		_ = json.NewEncoder(w).Encode(r.body) // fails only if the client is gone
	}
}

// route answers one kind of request.
type route func(*http.Request) response

// ServeHTTP implements [http.Handler].
func (answer route) ServeHTTP(w http.ResponseWriter, r *http.Request) { answer(r).write(w) }
