package console

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

// page is one request, and what it shows. The exported fields are for the templates.
type page struct {
	*web.Call
	Title, Subtitle, Section string
	Crumbs, Tabs, Buttons    []link
	Blocks                   []any
	// Live makes the script load the blocks again every few seconds.
	// Slow makes that twice a minute.
	Live, Slow bool
	// Forward is where the browser goes on to by itself.
	Forward string

	config        *Config
	mover         *mover
	samples       *samples
	tickets       *tickets
	results       *results
	drafts        *drafts
	erasures      *erasureJobs
	reports       *connectorstatus.Cache
	redriving     chan struct{}
	ctx           context.Context
	view          *metadata.View
	query, posted url.Values
	status        int // 0 once the handler has responded by itself
	// connectors is readConnectors, at most once for a page.
	connectors func() ([]connectorstatus.Connector, error)
	// countedSpans has the results of spansToCount, by topic.
	countedSpans map[string]map[int32]deadletter.Span
	// newPassword is the one that the page's change has made.
	newPassword string
	// incomplete says that a broker has not answered, and diagnosed that the page has the cluster's problems.
	incomplete, diagnosed bool
}

func (c *Console) newPage(ctx context.Context, call *web.Call, section string) *page {
	call.W.Header().Set("Content-Security-Policy", contentPolicy)
	p := &page{Call: call, Section: section, config: &c.config, mover: &c.mover, samples: &c.samples, redriving: c.redriving,
		reports: c.reports, ctx: ctx, view: c.config.Cluster.View(), query: call.R.URL.Query(), status: http.StatusOK}
	p.tickets, p.results, p.drafts = c.tickets, c.results, c.drafts
	p.erasures = c.erasures
	p.connectors = sync.OnceValues(p.readConnectors)
	p.countedSpans = map[string]map[int32]deadletter.Span{}
	return p
}

// link is a link or a button. Denied says why it cannot be used.
type link struct {
	Text, Href, Class, Denied string
	NewTab                    bool
}

// The tones of notices and badges.
const good, warn, bad, neutral = "good", "warn", "bad", "neutral"

// The blocks that have no file of their own.
type (
	// notice says how things are, and what to do.
	notice struct {
		Tone, Title, Text string
		Link              link
	}
	// empty takes the place of a list that has nothing.
	empty notice
	// remark is a line of small print about a list.
	remark notice
	stat   struct{ Label, Value, Note string }
	stats  []stat
	// snippet is text to copy.
	snippet struct{ Title, Text string }
)

func (p *page) add(blocks ...any) { p.Blocks = append(p.Blocks, blocks...) }

// to returns the link to a page. The parameters alternate names and values; empty ones are left out.
func to(name string, parameters ...any) string { return withQuery(name, url.Values{}, parameters) }

// with returns the link to this page with some parameters changed.
func (p *page) with(parameters ...any) string {
	return withQuery(p.name(), maps.Clone(p.query), parameters)
}

func withQuery(name string, query url.Values, parameters []any) string {
	for pair := range slices.Chunk(parameters, 2) {
		query.Set(pair[0].(string), fmt.Sprint(pair[1]))
	}
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
	return strings.TrimSuffix(name+"?"+query.Encode(), "?")
}

func (p *page) name() string { return cmp.Or(strings.TrimPrefix(p.R.URL.EscapedPath(), Prefix), "./") }

func (p *page) addTab(text, href string) {
	tab := link{Text: text, Href: href}
	if name, _, _ := strings.Cut(href, "?"); name == p.name() {
		tab.Class = "current"
	}
	p.Tabs = append(p.Tabs, tab)
}

// button returns a button that names the missing ACL, if the caller lacks one.
func (p *page) button(text, href, class string, needs acl.Action) link {
	if !p.may(needs) {
		return link{Text: text, Denied: "needs " + needs.String()}
	}
	return link{Text: text, Href: href, Class: class}
}

func onTopic(operation kmsg.ACLOperation, name string) acl.Action {
	return acl.Action{Operation: operation, Type: acl.Topic, Name: name}
}

func onGroup(operation kmsg.ACLOperation, id string) acl.Action {
	return acl.Action{Operation: operation, Type: acl.Group, Name: id}
}

// may is for lists and buttons, and audits nothing.
func (p *page) may(action acl.Action) bool { return p.config.Authorizer.Allowed(p.Subject, action) }

// require is for what the caller has asked for.
func (p *page) require(action acl.Action) error {
	return denied(p.config.Authorizer.Authorize(p.Subject, action))
}

func denied(denial *acl.Denial) error {
	if denial == nil {
		return nil
	}
	return web.Errorf(http.StatusForbidden, "%s", denial.Message()).WithHint("an administrator can allow it under Access, Denials")
}

func (p *page) client() gateway.Client { return p.Server.Gateway.Client(p.Subject) }

func (p *page) admin() *admin.Service { return admin.New(p.client()) }

// send sends a request in the caller's name, and returns the error that check finds in the response.
func send[R kmsg.Response](p *page, request kmsg.Request, check func(R) error) error {
	response, _, err := p.client().Request(p.ctx, request)
	if err != nil {
		return err
	}
	return check(response.(R))
}

// fail shows a problem above what the page has so far, such as the form with the mistake.
func (p *page) fail(problem *web.Problem) {
	p.status, p.Title = problem.Status, cmp.Or(p.Title, http.StatusText(problem.Status))
	p.Blocks = slices.Insert(p.Blocks, 0, any(problemNotice(problem)))
}

func problemNotice(problem *web.Problem) notice {
	return notice{Tone: bad, Title: sentence(problem.Message), Text: sentence(problem.Hint)}
}

// redirect keeps the location relative, which http.Redirect would not.
func (p *page) redirect(location string) {
	p.W.Header().Set("Location", location)
	p.W.WriteHeader(http.StatusSeeOther)
	p.status = 0
}

func (p *page) render() {
	if p.status == 0 {
		return
	}
	p.W.Header().Set("Content-Type", "text/html; charset=utf-8")
	p.W.WriteHeader(p.status)
	out := bufio.NewWriterSize(p, 32<<10) // not all of it, which a client that stalls would hold
	if err := templates().ExecuteTemplate(out, "page", p); err != nil {
		template.HTMLEscape(out, []byte(err.Error()))
	}
	_ = out.Flush() // fails only if the client is gone
	p.status = 0
}

// Sections returns the entries of the navigation.
func (p *page) Sections() []link {
	sections := []link{
		{Text: "Overview", Href: "./"},
		{Text: "Flow", Href: "flow"},
		{Text: "Topics", Href: "topics"},
		{Text: "Groups", Href: "groups"},
		{Text: "Schemas", Href: "schemas"},
		{Text: "Search", Href: "search"},
		{Text: "Brokers", Href: "brokers"},
		{Text: "Access", Href: "users"},
		{Text: "Archive", Href: "archive"},
		{Text: "Clients", Href: "clients"},
	}
	if !p.may(acl.OnCluster(acl.Describe)) {
		// A click on these would only be denied, and then a right on the cluster be suggested.
		sections = slices.DeleteFunc(sections, func(l link) bool { return slices.Contains([]string{"brokers", "users", "archive"}, l.Href) })
	}
	if p.seesConnectors() {
		// It comes last, so that the keys g c still lead to Clients.
		sections = append(sections, link{Text: "Connectors", Href: "connectors"})
	}
	return sections
}

// Theme returns what the user has chosen, or "" to follow the system.
func (p *page) Theme() string {
	if cookie, err := p.R.Cookie("millrace-theme"); err == nil && (cookie.Value == "light" || cookie.Value == "dark") {
		return cookie.Value
	}
	return ""
}

// User returns the caller's name.
func (p *page) User() string {
	name, _ := principals.Name(p.Subject.Principal)
	return name
}

// Broker says who serves the page.
func (p *page) Broker() string {
	return fmt.Sprintf("Broker %d · %s", p.config.Cluster.Node(), p.config.Version)
}

// MayLogIn reports whether the cluster has logins, and the caller has used none.
func (p *page) MayLogIn() bool { return p.Server.Guard.HasLogin && !p.LoggedIn() }
