package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// freshness says from which view of the metadata a route may respond with success.
type freshness int

const (
	latest        freshness = iota // one that has caught up
	latestOrLocal                  // or, after shortWait, this broker's
	local                          // this broker's, since the result never changes
)

type route struct {
	// In path, S is a subject, and * any other argument.
	method, path string
	// right is needed on the subject. Without one, serve checks or filters.
	right kmsg.ACLOperation
	view  freshness
	serve func(*call) (any, error) // a string is sent as it is
	audit string
}

var routes = []route{
	{"GET", "schemas/ids/*", 0, local, (*call).byID, ""},
	{"GET", "schemas/ids/*/schema", 0, local, bare((*call).byID), ""},
	{"GET", "schemas/ids/*/subjects", 0, latest, (*call).subjectsOfID, ""},
	{"GET", "schemas/ids/*/versions", 0, latestOrLocal, (*call).versionsOfID, ""},
	{"GET", "schemas/guids/*", 0, local, (*call).byGUID, ""},
	{"GET", "schemas", 0, latest, (*call).listSchemas, ""},
	{"GET", "schemas/types", 0, local, constant(schemas.JSON, schemas.Protobuf, schemas.Avro), ""},
	{"GET", "schemas/dump", 0, latest, (*call).dump, ""},
	{"POST", "schemas/dump", acl.Alter, latest, (*call).copyEntry, "ImportSchema"},
	{"GET", "subjects", 0, latest, (*call).listSubjects, ""},
	{"POST", "subjects/S", 0, latestOrLocal, (*call).lookUp, ""},
	{"DELETE", "subjects/S", acl.Delete, latest, (*call).deleteSubject, "DeleteSchema"},
	{"GET", "subjects/S/versions", acl.Describe, latest, (*call).listVersions, ""},
	{"POST", "subjects/S/versions", acl.Write, latestOrLocal, (*call).register, "RegisterSchema"},
	{"GET", "subjects/S/versions/*", 0, latestOrLocal, (*call).byVersion, ""},
	{"DELETE", "subjects/S/versions/*", acl.Delete, latest, (*call).deleteVersion, "DeleteSchema"},
	{"GET", "subjects/S/versions/*/schema", 0, latestOrLocal, bare((*call).byVersion), ""},
	{"GET", "subjects/S/versions/*/referencedby", acl.Describe, latest, (*call).referencedBy, ""},
	{"POST", "compatibility/subjects/S/versions", acl.Describe, latest, (*call).test, ""},
	{"POST", "compatibility/subjects/S/versions/*", acl.Describe, latest, (*call).test, ""},
	{"GET", "config", 0, latest, config.get, ""},
	{"PUT", "config", acl.Alter, latest, config.put, alterSettings},
	{"DELETE", "config", acl.Alter, latest, config.delete, alterSettings},
	{"GET", "config/S", acl.Describe, latest, config.get, ""},
	{"PUT", "config/S", acl.AlterConfigs, latest, config.put, alterSettings},
	{"DELETE", "config/S", acl.AlterConfigs, latest, config.delete, alterSettings},
	{"GET", "mode", 0, latest, mode.get, ""},
	{"PUT", "mode", acl.Alter, latest, mode.put, alterSettings},
	{"DELETE", "mode", acl.Alter, latest, mode.delete, alterSettings},
	{"GET", "mode/S", acl.Describe, latest, mode.get, ""},
	{"PUT", "mode/S", acl.AlterConfigs, latest, mode.put, alterSettings},
	{"DELETE", "mode/S", acl.AlterConfigs, latest, mode.delete, alterSettings},
	{"GET", "contexts", 0, local, constant("."), ""},
	{"GET", "associations/resources/*", 0, local, constant(), ""}, // serializers ask for these first
	{"GET", "associations/resources/*/*", 0, local, constant(), ""},
}

const alterSettings = "AlterSchemaConfig"

// Roots returns the first segments of the API's paths.
func Roots() (roots []string) {
	for _, r := range routes {
		root, _, _ := strings.Cut(r.path, "/")
		roots = append(roots, root)
	}
	return slices.Compact(roots)
}

func constant(items ...string) func(*call) (any, error) {
	return func(*call) (any, error) { return append([]string{}, items...), nil }
}

// bare makes a route respond with the schema's text alone.
func bare(serve func(*call) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		result, err := serve(c)
		v, _ := result.(schemas.Version)
		return v.Schema, err
	}
}

// route finds the request's route, and fills in the arguments.
func (c *call) route(request schemas.Request) (route, error) {
	if len(request.Body) > maxBody || len(request.Target) > maxTarget {
		return route{}, schemas.Errorf(http.StatusRequestEntityTooLarge, "a request may have a body of %d MiB and a path of %d KiB", maxBody>>20, maxTarget>>10)
	}
	path, query, _ := strings.Cut(request.Target, "?")
	c.query, _ = url.ParseQuery(query) // what it cannot read is ignored, like unknown parameters
	path, c.dryRun = strings.CutPrefix(path, schemas.DryRunPath)

	segments, status := strings.Split(strings.Trim(path, "/"), "/"), http.StatusNotFound
	if len(segments) > 1 && segments[0] == "contexts" {
		return route{}, schemas.Errorf(schemas.InvalidSubject, "contexts are not supported; leave /contexts/NAME out of the URL")
	}

	for _, r := range routes {
		if !c.match(r.path, segments) {
			continue
		} else if r.method != request.Method {
			status = http.StatusMethodNotAllowed
		} else if strings.Contains(r.path, "S") {
			return r, schemas.CheckSubject(c.subject)
		} else {
			return r, nil
		}
	}
	return route{}, schemas.Errorf(status, "the schema registry has no route %.10s %.200q", request.Method, path)
}

func (c *call) match(pattern string, segments []string) bool {
	c.subject, c.item = "", ""
	for _, segment := range segments {
		var want string
		want, pattern, _ = strings.Cut(pattern, "/")
		switch text, err := url.PathUnescape(segment); {
		case err != nil, want == "":
			return false
		case want == "S":
			c.subject = strings.TrimPrefix(text, schemas.DefaultContext)
		case want == "*":
			c.item = text
		case want != text:
			return false
		}
	}
	return pattern == ""
}

func (c *call) flag(name string) bool { return strings.EqualFold(c.query.Get(name), "true") }

// page applies the parameters offset and limit.
func page[T any](c *call, all []T) []T {
	offset, _ := strconv.Atoi(c.query.Get("offset"))
	all = all[min(max(offset, 0), len(all)):]
	if limit, _ := strconv.Atoi(c.query.Get("limit")); limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return append([]T{}, all...)
}

// decode reads the body.
func (c *call) decode(into any) error {
	body := bytes.TrimSpace(bytes.TrimPrefix(c.body, []byte("\ufeff")))
	if !utf8.Valid(body) || bytes.IndexByte(body, 0) >= 0 || !bytes.HasPrefix(body, []byte("{")) {
		return schemas.Errorf(http.StatusBadRequest, "the body must be a JSON object in UTF-8")
	}
	// An empty reference takes three bytes here, and forty once it is decoded.
	for name, value := range rawjson.Members(body) {
		if rawjson.Len(value) > schemas.MaxReferences {
			return schemas.Errorf(schemas.InvalidSchema, "%.40s may have %d items at most", name, schemas.MaxReferences)
		}
	}
	err := json.Unmarshal(body, into)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return schemas.Errorf(http.StatusBadRequest, `the body's %s cannot be this %.20s; a schema goes into a string: {"schema": "{\"type\": ...}"}`, cmp.Or(wrong.Field, "JSON"), wrong.Value)
	} else if err != nil {
		return schemas.Errorf(http.StatusBadRequest, "the body is not JSON: %v", err)
	}
	return nil
}
