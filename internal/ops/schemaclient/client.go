// Package schemaclient calls a schema registry: a cluster's own through its Kafka port, or any by URL.
package schemaclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// Client sends one request. Its methods return a *schemas.Error for a rejection.
type Client func(context.Context, schemas.Request) (schemas.Response, error)

// anyBroker hides a request's type from franz-go, which would split it by resource, and send nothing.
type anyBroker struct{ kmsg.Request }

// OverKafka returns a client of a cluster's own registry.
func OverKafka(cluster kmsg.Requestor) Client {
	return func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		return schemas.ResponseIn(cluster.Request(ctx, anyBroker{r.Kafka()}))
	}
}

// maxResponse bounds what is read from another registry.
const maxResponse = 64 << 20

// OverHTTP returns a client of the registry at a URL, which may have a user and a password.
func OverHTTP(via *http.Client, base *url.URL) Client {
	return func(ctx context.Context, r schemas.Request) (none schemas.Response, _ error) {
		request, err := http.NewRequestWithContext(ctx, r.Method, strings.TrimSuffix(base.String(), "/")+r.Target, bytes.NewReader(r.Body))
		if err != nil {
			return none, err
		}
		request.Header.Set("Content-Type", schemas.MediaType)
		response, err := via.Do(request)
		if err != nil {
			return none, err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
		return schemas.Response{Status: response.StatusCode, Body: body}, err
	}
}

// ParseURL checks a registry's URL. Its error does not repeat the text, which may hold a password.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery+u.Fragment != "" {
		return nil, errors.New("want a registry's URL in the form http://HOST:PORT or https://HOST:PORT")
	}
	return u, nil
}

// Waiting returns a client that tries again until its context ends, if the registry is unavailable
// or retryable holds for another error.
func (c Client) Waiting(retryable func(error) bool) Client {
	return func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		for wait := 20 * time.Millisecond; ; wait = min(2*wait, 2*time.Second) {
			response, err := c(ctx, r)
			if err != nil && !retryable(err) || err == nil && !kerr.IsRetriable(&schemas.Error{Code: response.Status}) {
				return response, err
			}
			select {
			case <-ctx.Done():
				return response, err
			case <-time.After(wait):
			}
		}
	}
}

// Within returns a client whose requests each have a timeout.
func (c Client) Within(timeout time.Duration) Client {
	return func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return c(ctx, r)
	}
}

// WithUnchecked returns a client whose versions come with [schemas.Version.Unchecked].
func (c Client) WithUnchecked() Client {
	return func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		separator := "?"
		if strings.Contains(r.Target, "?") {
			separator = "&"
		}
		r.Target += separator + schemas.WithUnchecked
		return c(ctx, r)
	}
}

// ErrNoDryRun means that another registry than ours has got a dry run. It has changed nothing.
var ErrNoDryRun = errors.New("this registry cannot check modes, rights and limits in a dry run")

// DryRun returns a client whose changes fail where they would, and otherwise are not made.
func (c Client) DryRun() Client {
	return func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		r.Target = schemas.DryRunPath + r.Target
		response, err := c(ctx, r)
		if err != nil || response.Status != http.StatusNotFound {
			return response, err
		}

		// A missing subject or version has a code of its own. The bare status is that of a missing route.
		var rejection schemas.Error
		if json.Unmarshal(response.Body, &rejection) == nil && rejection.Code == http.StatusNotFound {
			return response, ErrNoDryRun
		}
		return response, nil
	}
}

// Call sends in as JSON unless it is nil, and returns the response.
func Call[T any](ctx context.Context, c Client, method, target string, in any) (out T, err error) {
	request := schemas.Request{Method: method, Target: target}
	if in != nil {
		request.Body, _ = json.Marshal(in) // strings and numbers cannot fail
	}
	response, err := c(ctx, request)
	if err != nil {
		return out, err
	}

	if response.Status != http.StatusOK || json.Unmarshal(response.Body, &out) != nil {
		return out, rejectionIn(request, response)
	}
	return out, nil
}

// rejectionIn returns the error of a response that is not the expected result.
func rejectionIn(request schemas.Request, response schemas.Response) *schemas.Error {
	var body struct {
		Code    *int   `json:"error_code"`
		Message string `json:"message"`
	}
	if json.Unmarshal(response.Body, &body) != nil || body.Code == nil {
		return schemas.Errorf(response.Status, "%s %s: the response is %d %s, and not that of a schema registry; check the URL and the login",
			request.Method, request.Target, response.Status, http.StatusText(response.Status))
	}

	if *body.Code == 0 {
		// Apicurio's registry has no code for many errors, and its message may not say which request failed.
		return schemas.Errorf(response.Status, "%s %s: %s", request.Method, request.Target, body.Message)
	}
	return &schemas.Error{Code: *body.Code, Message: body.Message}
}

// LacksRoute reports whether a registry has rejected a request because it has no such path or method.
func LacksRoute(err error) bool {
	rejected, ok := errors.AsType[*schemas.Error](err)
	return ok && (rejected.Code == http.StatusNotFound || rejected.Code == http.StatusMethodNotAllowed)
}

// Get is Call for GET.
func Get[T any](ctx context.Context, c Client, target string) (T, error) {
	return Call[T](ctx, c, http.MethodGet, target, nil)
}

// Path joins and escapes the parts of a path.
func Path(parts ...any) (path string) {
	for _, part := range parts {
		path += "/" + url.PathEscape(fmt.Sprint(part))
	}
	return path
}

// Version returns a version. One that is named by number may be soft-deleted.
func (c Client) Version(ctx context.Context, subject string, number int32) (schemas.Version, error) {
	if number == schemas.Latest {
		return Get[schemas.Version](ctx, c, Path("subjects", subject, "versions", "latest"))
	}
	return Get[schemas.Version](ctx, c, Path("subjects", subject, "versions", number)+"?deleted=true")
}

// Named returns the schema that a record names. query is empty, or begins with "?".
func (c Client) Named(ctx context.Context, name schemas.Name, query string) (schemas.Version, error) {
	kind := "ids"
	if name.ID == 0 {
		kind = "guids"
	}
	v, err := Get[schemas.Version](ctx, c, Path("schemas", kind, name)+query)
	v.ID = cmp.Or(name.ID, v.ID)
	return v, err
}

// Register adds v to its subject, unless that has it. Older registries return only the id.
func (c Client) Register(ctx context.Context, v schemas.Version) (schemas.Version, error) {
	return Call[schemas.Version](ctx, c, http.MethodPost, Path("subjects", v.Subject, "versions"), content(v))
}

// LookUp returns the version of v's subject that equals v.
func (c Client) LookUp(ctx context.Context, v schemas.Version) (schemas.Version, error) {
	return Call[schemas.Version](ctx, c, http.MethodPost, Path("subjects", v.Subject), content(v))
}

// Test tells whether v is compatible with its subject.
func (c Client) Test(ctx context.Context, v schemas.Version) (schemas.Verdict, error) {
	versions := Path("compatibility", "subjects", v.Subject, "versions")
	verdict, err := Call[schemas.Verdict](ctx, c, http.MethodPost, versions+"?verbose=true", content(v))
	if LacksRoute(err) {
		// Some registries can only test against one version.
		return Call[schemas.Verdict](ctx, c, http.MethodPost, versions+"/latest?verbose=true", content(v))
	}
	return verdict, err
}

func content(v schemas.Version) schemas.Version {
	return schemas.Version{SchemaType: v.SchemaType, References: v.References, Schema: v.Schema}
}

// Imports returns all that a schema refers to; see [schemas.Imports].
func (c Client) Imports(ctx context.Context, v schemas.Version) ([]schemas.Imported, error) {
	return schemas.Imports(v.References, func(r schemas.Reference) (schemas.Version, error) { return c.Version(ctx, r.Subject, r.Version) })
}

// Subject is a row of a list of subjects.
type Subject struct {
	Name     string  `json:"subject"`
	Versions []int32 `json:"versions"`
	Deleted  []int32 `json:"deleted_versions"`
	// Type and ID are those of the latest version.
	Type          string `json:"type"`
	ID            int32  `json:"id"`
	Compatibility string `json:"compatibility"`
	Mode          string `json:"mode"`
}

// Subjects lists those of a cluster's own registry, also the soft-deleted ones.
func (c Client) Subjects(ctx context.Context, prefix string) ([]Subject, error) {
	d, err := Get[schemas.Dump](ctx, c, schemas.DumpPath+"?brief=true&subjectPrefix="+url.QueryEscape(prefix))
	all := []Subject{}
	for _, v := range d.Versions {
		if own, global := d.Settings[v.Subject], d.Settings[""]; len(all) == 0 || all[len(all)-1].Name != v.Subject {
			all = append(all, Subject{Name: v.Subject, Versions: []int32{}, Deleted: []int32{},
				Compatibility: own.Effective(schemas.Compatibility, global), Mode: own.Effective(schemas.Mode, global)})
		}
		s := &all[len(all)-1]
		if !v.Deleted || len(s.Versions) == 0 {
			s.Type, s.ID = v.Type(), v.ID
		}
		if v.Deleted {
			s.Deleted = append(s.Deleted, v.Version)
		} else {
			s.Versions = append(s.Versions, v.Version)
		}
	}
	return all, err
}
