// Package console serves the pages under /ui/ (docs/console.md). A handler describes its page as blocks,
// which one set of templates renders, so all text passes the same escaping. All pages are in one
// directory and name their subject in the query, so every link is relative.
//
// The console has no rights of its own. It reads records and changes things by Kafka requests in the
// caller's name, and filters what it reads from memory by the same authorizer.
//
// # Adding a page
//
// Write a function like groupsPage, which adds blocks to its page, give it a row in routes, and link
// to it from its section. A form that changes something is an action in the same table, which gives it
// a ticket that works once, and redirects to its result. The tests are in server/console*_test.go, and
// those that need a browser in internal/testing/browsertest.
package console

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/archiver"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/auth/oauth"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/history"
	"github.com/millrace/millrace/server/internal/http/web"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// Prefix is the path below which the console is served.
	Prefix      = "/ui/"
	pageTimeout = 30 * time.Second

	contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
		"form-action 'self'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types fragments"
)

// Config is what a Console needs.
type Config struct {
	Server     *web.Server
	Cluster    gateway.Cluster
	Authorizer *acl.Authorizer
	History    *history.Recorder
	Relay      *relay.Relay // not started yet
	Version    string
	// Conditions returns the state of each broker.
	Conditions func() []tags.Condition
	// Margin says which further failure the cluster survives.
	Margin func() tags.Margin
	// MinInSync returns the min.insync.replicas that writes to a topic obey.
	MinInSync func(*metadata.Topic) int
	// ReturnsLeadership is auto.leader.rebalance.enable.
	ReturnsLeadership bool
	// Archive returns nil without an archive.
	Archive func() *tags.ArchiveStatus
	// Restorable is [archiver.Archiver.Restorable].
	Restorable func(ctx context.Context, points int) (archiver.Restorable, error)
	// SignOn is nil without single sign-on. RedirectURL overrides where the provider sends browsers back.
	SignOn      *oauth.CodeFlow
	RedirectURL string
}

// Console is an http.Handler.
type Console struct {
	*http.ServeMux
	config   Config
	mover    mover
	samples  samples
	tickets  *tickets
	results  *results
	drafts   *drafts
	reports  *connectorstatus.Cache
	erasures *erasureJobs
	// redriving lets one redrive hold letters in memory at a time. It also has a second redrive
	// of the same letters wait for the first, whose lock would reject it.
	redriving chan struct{}
}

// route is a row of the console's table.
type route struct {
	pattern, section string
	serve            func(*page) error
}

func routes() []route {
	all := []route{
		{"GET {$}", "Overview", overviewPage},
		{"GET flow", "Flow", flowPage},
		{"GET topics", "Topics", topicsPage},
		{"GET topic", "Topics", topicPage},
		{"GET topic-config", "Topics", topicConfigPage},
		{"GET topic-schema", "Topics", topicSchemaPage},
		{"GET records", "Topics", recordsPage},
		{"GET record", "Topics", recordPage},
		{"GET key", "Topics", keyPage},
		{"GET scheduled", "Topics", scheduledPage},
		{"GET download", "Topics", download},
		{"GET export", "Topics", export},
		{"GET tail", "Topics", tail},
		{"GET search", "Search", searchPage},
		{"GET erasures", "Search", erasuresPage},
		{"GET erasure", "Search", erasurePage},
		{"GET schemas", "Schemas", schemasPage},
		{"GET schema", "Schemas", schemaPage},
		{"GET groups", "Groups", groupsPage},
		{"GET group", "Groups", groupPage},
		{"GET dead-letters", "Groups", lettersPage},
		{"GET brokers", "Brokers", brokersPage},
		{"GET archive", "Archive", archivePage},
		{"GET users", "Access", usersPage},
		{"GET acls", "Access", aclsPage},
		{"GET check", "Access", checkPage},
		{"GET denials", "Access", denialsPage},
		{"GET quotas", "Access", quotasPage},
		{"GET audit", "Access", auditPage},
		{"GET clients", "Clients", clientsPage},
		{"GET client", "Clients", clientPage},
		{"GET connect", "Clients", connectPage},
		{"GET connectors", "Connectors", connectorsPage},
		{"GET aggregate", "Connectors", aggregatePage},
		{resultPattern, "", resultPage},
		{"POST logout", "", logOut},
	}
	for section, actions := range map[string]map[string]action{
		"Topics": {"create-topic": createTopic, "delete-topic": deleteTopic, "add-partitions": addPartitions, "set-config": setConfig,
			"produce": produce, "upload": upload, "send-again": sendAgain, "cancel-scheduled": cancelScheduled},
		"Groups":  {"reset-group": resetGroup, "delete-group": deleteGroup, "redrive": redriveGroup, "edit-letter": editLetter},
		"Search":  {"erase": erase},
		"Schemas": {"register-schema": registerSchema, "set-compatibility": setCompatibility, "delete-schema": deleteSchema},
		"Brokers": {"move": move, "balance": balance, "cancel-moves": cancelMoves, "drain": drain, "undrain": undrain, "decommission": decommission},
		"Access": {"create-user": createUser, "reset-password": resetPassword, "delete-user": deleteUser, "member-of": setMemberOf,
			"add-acl": addACL, "delete-acl": deleteACL, "set-quota": setQuota},
	} {
		for name, a := range actions {
			all = append(all, route{"GET " + name, section, a.serve}, route{"POST " + name, section, a.serve})
		}
	}
	return all
}

// Patterns returns the routes that need a login, as http.ServeMux spells them.
func Patterns() (patterns []string) {
	for _, r := range routes() {
		patterns = append(patterns, r.fullPattern())
	}
	return patterns
}

func (r route) fullPattern() string { return strings.Replace(r.pattern, " ", " "+Prefix, 1) }

// New returns a Console.
func New(config Config) *Console {
	c := &Console{ServeMux: http.NewServeMux(), config: config, reports: connectorstatus.NewCache(), redriving: make(chan struct{}, 1)}
	c.tickets = newTickets(config.Relay)
	c.results = newResults(config.Relay)
	c.drafts = newDrafts(config.Relay)
	c.erasures = newErasureJobs(config.Relay)

	for _, r := range routes() {
		c.handle(web.Browser, r)
	}
	for pattern, serve := range map[string]func(*page) error{"GET login": logIn, "POST login": logIn, "GET sso": beginSignOn, "GET sso-done": finishSignOn} {
		c.handle(web.Visitor, route{pattern: pattern, serve: serve})
	}
	c.handle(web.Browser, route{pattern: "GET {other}", serve: func(*page) error { return web.Errorf(http.StatusNotFound, "there is no such page") }})
	c.HandleFunc("GET "+Prefix+"assets/{name}", serveAsset)
	return c
}

func (c *Console) handle(audience web.Audience, r route) {
	c.Handle(r.fullPattern(), c.config.Server.Handler(audience, func(call *web.Call) error {
		ctx, cancel := context.WithTimeout(call.R.Context(), pageTimeout)
		defer cancel()
		p := c.newPage(ctx, call, r.section)
		err := r.serve(p)
		if audience == web.Browser {
			p.warnIfCutOff()
		}
		if err != nil {
			p.fail(web.ProblemOf(err))
		}
		p.render()
		return nil
	}, func(call *web.Call, problem *web.Problem) {
		p := c.newPage(call.R.Context(), call, r.section)
		if problem.Status != http.StatusUnauthorized {
			p.fail(problem)
		} else if r.pattern != resultPattern || !p.showResult() {
			// Only a result can do without a login, since its change may have ended that.
			p.askForLogin()
		}
		p.render()
	}))
}
