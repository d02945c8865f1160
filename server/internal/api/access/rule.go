package access

import (
	"context"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// Permission is an operation on each resource of a type that a request names.
type Permission struct {
	Operation kmsg.ACLOperation
	Type      kmsg.ACLResourceType
}

// Rule is what the requests of one API need.
type Rule struct {
	// Needs is what the usual request needs, all of it, and Note says in a sentence or two what
	// differs for the others. The reference shows both, and a test holds Needs against the broker.
	Needs []Permission
	Note  string

	// always is set if the rule also applies while the authorizer is off.
	always bool
	// apply is nil if the handler asks the Caller itself, or if anyone may send the request.
	apply func(context.Context, *Caller, kmsg.Request, Handler) (kmsg.Response, error)
}

// Handler serves the part of a request that is allowed.
type Handler func(kmsg.Request) (kmsg.Response, error)

// Anyone is the rule of an API that needs no permission.
var Anyone = &Rule{}

// Applies reports whether the caller's requests must go through Apply.
func (r *Rule) Applies(c *Caller) bool { return r.apply != nil && (r.always || !c.unrestricted()) }

// Apply serves a request for which the rule Applies.
func (r *Rule) Apply(ctx context.Context, c *Caller, body kmsg.Request, handle Handler) (kmsg.Response, error) {
	return r.apply(ctx, c, body, handle)
}

func inHandler(note string, needs ...Permission) *Rule { return &Rule{Needs: needs, Note: note} }

// pointer is the pointer type of a request.
type pointer[Q any] interface {
	*Q
	kmsg.Request
}

// call is one request on its way through a rule.
type call[Q any, R kmsg.Response] struct {
	*Caller
	ctx context.Context
	// body is a shallow copy of the request. A rule may replace its fields, but not their elements.
	body *Q
	// blank is the response before anything is filled in.
	blank R

	handle func() (kmsg.Response, error)
	err    error
}

// serve passes the body to the handler. If that fails, it returns the blank response, which the
// rule may complete and which is then dropped.
func (c *call[Q, R]) serve() R {
	resp, err := c.handle()
	if c.err = err; err != nil {
		return c.blank
	}
	return resp.(R)
}

// newRule returns a rule for the requests of type Q.
func newRule[Q any, R kmsg.Response, P pointer[Q]](apply func(*call[Q, R]) R, note string, needs ...Permission) *Rule {
	return &Rule{Needs: needs, Note: note, apply: func(ctx context.Context, caller *Caller, body kmsg.Request, handle Handler) (kmsg.Response, error) {
		c := &call[Q, R]{Caller: caller, ctx: ctx, body: new(*body.(P)), blank: body.ResponseKind().(R)}
		c.handle = func() (kmsg.Response, error) { return handle(P(c.body)) }
		if resp := apply(c); c.err == nil {
			return resp, nil
		}
		return nil, c.err
	}}
}

// whole returns a rule that denies a request as a whole, with the top-level error of its response.
func whole[P kmsg.Request](check func(*Caller, P) *apierror.Error, note string, needs ...Permission) *Rule {
	return &Rule{Needs: needs, Note: note, apply: func(_ context.Context, c *Caller, body kmsg.Request, handle Handler) (kmsg.Response, error) {
		failure := check(c, body.(P))
		if failure == nil {
			return handle(body)
		}
		resp := body.ResponseKind()
		fields := reflect.ValueOf(resp).Elem()
		fields.FieldByName("ErrorCode").SetInt(int64(failure.Code))
		if message := fields.FieldByName("ErrorMessage"); message.IsValid() {
			message.Set(reflect.ValueOf(failure.Text()))
		}
		return resp, nil
	}}
}

// onCluster returns the rule of an API that needs one operation on the cluster.
func onCluster(op kmsg.ACLOperation) *Rule {
	return whole(func(c *Caller, _ kmsg.Request) *apierror.Error { return c.cluster(op) }, "", Permission{op, acl.Cluster})
}

// inEveryMode makes a rule apply also while the authorizer is off.
func inEveryMode(r *Rule) *Rule {
	r.always = true
	return r
}

// maxMessages is how many denials of one response have a message.
const maxMessages = 1000

// Messages counts the denials of one response. An item takes a few bytes of a request and its message
// up to kilobytes, so a client without any rights could otherwise get a response of gigabytes.
type Messages int

// Limit returns a denial, which may be nil, for the next item: after the first ones, only its code.
func (n *Messages) Limit(denial *apierror.Error) *apierror.Error {
	if denial == nil {
		return nil
	}
	if *n++; *n > maxMessages {
		return &apierror.Error{Code: denial.Code}
	}
	return denial
}

// split returns the items that pass a check, and a response entry for each of the others. passed is
// nil only if items is, since a null list often means "all".
func split[T, E any](items []T, check func(*T) *apierror.Error, entry func(*T, *apierror.Error) E) (passed []T, denied []E) {
	if items != nil {
		passed = make([]T, 0, len(items))
	}
	var messages Messages
	for i := range items {
		if failure := messages.Limit(check(&items[i])); failure != nil {
			denied = append(denied, entry(&items[i], failure))
		} else {
			passed = append(passed, items[i])
		}
	}
	return passed, denied
}

// each returns the entry of every item.
func each[T, E any](items []T, entry func(*T) E) []E {
	entries := make([]E, len(items))
	for i := range items {
		entries[i] = entry(&items[i])
	}
	return entries
}

// rejectAll returns the entry of every item, with one failure.
func rejectAll[T, E any](items []T, failure *apierror.Error, entry func(*T, *apierror.Error) E) []E {
	var messages Messages
	return each(items, func(item *T) E { return entry(item, messages.Limit(failure)) })
}

// firstOnly returns a function that gives the failure's message once, and then nil. A partition
// takes four bytes of a request, so a message for each would multiply its size.
func firstOnly(failure *apierror.Error) func() *string {
	message := failure.Text()
	return func() (first *string) {
		first, message = message, nil
		return first
	}
}
