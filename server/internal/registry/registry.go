// Package registry is the schema registry: it serves Confluent's API from the metadata, and validates
// produced records. docs/internals/schemas.md has its invariants.
package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

const (
	// requestTime bounds a request with its retries, and quorumWait one wait for the metadata.
	requestTime, quorumWait = 10 * time.Second, 5 * time.Second
	// shortWait is how long those wait for the metadata that have another way, or whose clients retry.
	shortWait = time.Second
	// maxBody has room for the largest schema with every byte escaped.
	maxBody, maxTarget = 8 << 20, 8 << 10
)

// Metadata is what the registry needs of the metadata group.
type Metadata interface {
	View() *metadata.View
	CaughtUp(context.Context) error
	Change(context.Context, metadata.Command) (metadata.Result, error)
	AwaitApplied(ctx context.Context, index uint64)
}

// Deps is what a Registry needs.
type Deps struct {
	Meta       Metadata
	Authorizer *acl.Authorizer
	Configs    *configs.Live
	Logger     *slog.Logger
}

// Registry is safe for concurrent use.
type Registry struct {
	deps    Deps
	cache   schemacodec.Cache
	fresh   *ops.Shared
	workers chan struct{} // a semaphore for parsing and comparing what clients send
	invalid invalidRecords

	lookupKeys sync.Map // by id; see lookupKey
}

// New returns a Registry.
func New(d Deps) *Registry {
	return &Registry{deps: d, fresh: ops.NewShared(d.Meta.CaughtUp), workers: make(chan struct{}, 2)}
}

// Cache returns the parsed schemas. Its users check the rights.
func (r *Registry) Cache() *schemacodec.Cache { return &r.cache }

func (r *Registry) catchUp(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return r.fresh.Do(ctx) == nil
}

// Caller is who sends a request.
type Caller struct {
	acl.Subject
	// Refusal returns why the audit allows the caller no change, or "".
	Refusal func() string
	// Audit records a change, or its failure.
	Audit func(operation, subject string, failure *schemas.Error, details []string)
}

// call is one request.
type call struct {
	*Registry
	ctx     context.Context
	caller  Caller
	query   url.Values
	body    []byte
	subject string
	item    string // the path's version, id or GUID
	dryRun  bool   // commit checks its command, and does not send it

	state   *metadata.Registry
	current bool     // state has every change that was acknowledged before the request
	changes []string // for the audit; nil unless a command was sent
}

// Serve responds to a request.
func (r *Registry) Serve(ctx context.Context, caller Caller, request schemas.Request) schemas.Response {
	c := &call{Registry: r, ctx: ctx, caller: caller, body: request.Body}
	var result any
	route, err := c.route(request)
	if err == nil {
		result, err = c.runAuthorized(route)
	}
	status := http.StatusOK
	failure, rejected := errors.AsType[*schemas.Error](err)
	if err != nil && !rejected {
		failure = schemas.Errorf(schemas.Unavailable, "the request did not finish, and may have taken effect: %v; try again", err)
	}
	if failure != nil {
		status, result = failure.Status(), failure
	}
	if route.audit != "" && !c.dryRun && (failure != nil || c.changes != nil) { // each start of a producer registers what is there
		caller.Audit(route.audit, c.subject, failure, c.changes)
	}
	if text, bare := result.(string); bare {
		return schemas.Response{Status: status, Body: []byte(text)}
	}
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(result) // strings and numbers cannot fail
	return schemas.Response{Status: status, Body: bytes.TrimSpace(body.Bytes())}
}

var (
	errStale    = schemas.Errorf(schemas.Unavailable, "other requests keep changing the subject, and this one changed nothing; try again")
	errNoQuorum = schemas.Errorf(schemas.Unavailable, "this broker cannot reach a majority of the cluster, so its schemas may be out of date; try again, or use another broker")
)

// runAuthorized checks the route's right, and runs it. Who may describe a subject may try changes to it,
// as a CI job does, and hears of the missing right only if nothing else is wrong.
func (c *call) runAuthorized(r route) (any, error) {
	denial := c.authorize(r.right)
	if denial == nil {
		return c.run(r)
	}
	if !c.dryRun || c.subject == "" || !c.sees(c.subject) {
		return nil, denial
	}

	if _, err := c.run(r); err != nil {
		return nil, err
	}
	return nil, schemas.Errorf(schemas.OnlyDenied, "%v", denial)
}

// run returns no rejection that rests on a view that may be stale.
func (c *call) run(r route) (any, error) {
	serve := func() (any, error) {
		c.state, c.changes = c.deps.Meta.View().Registry(), nil
		return r.serve(c)
	}
	if c.current = r.view == latestOrLocal && c.catchUp(c.ctx, shortWait); r.view != latest && !c.current {
		if result, err := serve(); err == nil {
			return result, nil
		}
	}
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithTimeout(c.ctx, requestTime)
	defer cancel()
	if c.current = c.current || c.catchUp(c.ctx, quorumWait); !c.current {
		return nil, errNoQuorum
	}
	for {
		if result, err := serve(); err != errStale || !c.catchUp(c.ctx, quorumWait) {
			return result, err
		}
	}
}

// commit sends a command, and leaves its effect in c.state. It returns the id of an added version.
func (c *call) commit(cmd *metadata.AlterSchemas, changes ...string) (id int32, err error) {
	if !c.current {
		return 0, errStale
	}
	if c.ctx.Err() != nil {
		return 0, schemas.Errorf(schemas.Unavailable, "the check has taken more than %v, and nothing was changed; try again, or split a large schema", requestTime)
	}
	if why := c.caller.Refusal(); why != "" {
		return 0, schemas.Errorf(schemas.NotPermitted, "%s", why)
	}
	cmd.MaxBytes = c.maxBytes()
	c.changes = append([]string{}, changes...)

	// A command that is sure to fail stays out of the log, where it could take a megabyte.
	err = c.deps.Meta.View().Try(cmd)
	if err != nil || c.dryRun {
		return 0, asRejection(err)
	}

	result, err := c.deps.Meta.Change(c.ctx, cmd)
	if err != nil {
		return 0, asRejection(err)
	}
	if cmd.Permanent || c.topicComparingKeysOf(cmd.Subject) != nil {
		// The other brokers serve known ids without asking, and check no keys until they know their subject.
		c.deps.Meta.AwaitApplied(c.ctx, result.Index)
	}
	c.state = c.deps.Meta.View().Registry()
	return int32(result.FirstID), nil
}

func (r *Registry) maxBytes() int64 {
	return r.deps.Configs.Broker().Number(configs.SchemasMaxBytesKey)
}

// asRejection turns the state machine's refusal into the API's error. Other errors, and nil, stay.
func asRejection(err error) error {
	refusal, ok := errors.AsType[*metadata.Refusal](err)
	if !ok {
		return err
	}

	code := schemas.Unavailable
	switch refusal.Code {
	case metadata.ConfigsChanged:
		return errStale
	case metadata.SchemaReferenced:
		code = schemas.ReferenceExists
	case metadata.SchemaTaken, metadata.LimitReached, metadata.LevelTooLow:
		code = schemas.NotPermitted
	}
	return schemas.Errorf(code, "%s", refusal.Detail)
}

// work calls f on one of the workers.
func (c *call) work(f func() error) error {
	select {
	case c.workers <- struct{}{}:
		defer func() { <-c.workers }()
		return f()
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}
