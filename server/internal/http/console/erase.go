package console

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/search"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/web"
)

// erasing is a request to erase, as the query has it: one record, or the conditions of a search.
type erasing struct {
	page    *page
	request erasure.Request
	query   *search.Query
	// command does the same on the command line.
	command string
}

// eraseLink returns the button that erases what the page's search finds.
func (p *page) eraseLink() link {
	return link{Text: "Erase…", Href: withQuery("erase", maps.Clone(p.query), nil)}
}

func erase(p *page) (*change, error) {
	p.Title = "Erase records"

	read := p.eraseBySearch
	back := withQuery("search", maps.Clone(p.query), []any{"whole-keys", ""})
	if p.query.Has("topic") {
		read = p.eraseByPlace
		back = to("records", "topic", p.query.Get("topic"))
	}

	e, err := read()
	if err != nil {
		return nil, err
	}

	e.request.WholeKeys = p.asksForWholeKeys()
	return &change{back: back, plan: e.plan}, nil
}

// eraseByPlace reads a query that names one record.
func (p *page) eraseByPlace() (*erasing, error) {
	topic, err := p.openTopic(acl.Read)
	if err != nil {
		return nil, err
	}
	at, err := parsePlace(p.query.Get("partition"), p.query.Get("offset"))
	if err != nil {
		return nil, err
	}

	record := erasure.Place{Topic: topic.Name(), Partition: at.partition, Offset: at.offset}
	e := &erasing{page: p, query: &search.Query{}, command: command(slices.Concat([]any{"erase", "--record", record}, p.wholeKeysFlag())...)}
	e.request.Records = []erasure.Place{record}
	return e, nil
}

// eraseBySearch reads the query of a search. It refuses a condition that an erasure lacks, since more records would
// match without it. The period is the exception: the preview says that it does not apply.
func (p *page) eraseBySearch() (*erasing, error) {
	p.Crumbs = []link{{Text: "Search", Href: "search"}}

	asked := p.searchRequest()
	asked.Since, asked.Until = "", ""
	switch {
	case asked.Trace != "":
		return nil, web.Invalid("an erasure cannot choose by a trace id").WithHint("search for the id as a text")
	case asked.Key != "" && asked.Text+asked.Filter != "":
		return nil, web.Invalid("a key cannot be combined with a text or an expression").
			WithHint("for only some records of a key, test the key in the expression")
	case !asked.HasCondition():
		return nil, web.Invalid("nothing is chosen").WithHint("search for a key, a text or an expression first")
	}

	query, err := p.parseQuery(search.Request{Globs: asked.Globs, Text: asked.Text, Filter: asked.Filter, Since: "all"})
	if err != nil {
		return nil, err
	}
	if len(query.Globs) == 0 {
		query.Globs = rules.TopicGlobs{"*"}
	}

	e := &erasing{page: p, query: query, command: searchCommand("erase", asked, query.Globs, p.wholeKeysFlag()...)}
	if asked.Key != "" {
		e.request.Keys = []string{asked.Key}
	}
	return e, nil
}

func (p *page) asksForWholeKeys() bool { return p.query.Get("whole-keys") == "on" }

func (p *page) wholeKeysFlag() []any {
	if !p.asksForWholeKeys() {
		return nil
	}
	return []any{"--whole-keys"}
}

// plan searches, once for the preview and once more for its confirmation.
func (e *erasing) plan() (*plan, error) {
	p := e.page
	ctx, cancel := context.WithTimeoutCause(p.ctx, topicsSearchTime, errSearchTime)
	defer cancel()

	found, notes, err := p.Server.Gateway.PlanErasure(ctx, p.Subject, e.request, e.query)
	if err != nil {
		return nil, e.explain(err)
	}

	// The command is in the preview, since a plan's own is kept with the result, and this one has the key.
	planned := &plan{preview: e.preview(found, notes), pinned: found.Digest()}
	if found.IsEmpty() {
		return planned, nil
	}

	planned.confirm = "erase"
	planned.done = "The erasure was started"
	planned.next = "erasures"
	planned.apply = func() error { return e.begin(found, planned.pinned) }
	return planned, nil
}

// begin starts the job, if the plan is the one that the user has seen.
func (e *erasing) begin(found *erasure.Plan, digest string) error {
	p := e.page
	if p.word("pinned") != digest {
		// A link to the preview would have the key, and a failure's blocks are kept with its result.
		return web.Errorf(http.StatusConflict, "nothing was erased, since other records match than in the preview").
			WithHint("go back, and load the preview again")
	}

	id := p.newID()
	if err := p.erasures.start(p.Server.Stopping, id, p.Subject.Principal, found); err != nil {
		return err
	}

	p.redirect(to("erasure", "job", id))
	return nil
}

// explain gives the error of a plan its status and its remedy.
func (e *erasing) explain(err error) error {
	p := e.page

	if refused, ok := errors.AsType[*erasure.RefusedError](err); ok {
		if !refused.NeedsWholeKeys {
			return web.Errorf(http.StatusConflict, "%v", err).WithHint(refused.Hint)
		}

		p.add(link{Text: "Preview with whole keys", Href: p.with("whole-keys", "on")})
		return web.Errorf(http.StatusConflict, "%v", err).WithHint("there you can only erase all records with the keys of the matches")
	}
	if errors.As(err, new(*rules.UnmatchedGlobError)) {
		return web.Errorf(http.StatusNotFound, "%v", err).WithHint(rules.GlobHint)
	}

	incomplete, ok := errors.AsType[*erasure.IncompleteError](err)
	switch {
	case !ok:
		return err
	case len(incomplete.Denied) > 0:
		return web.Errorf(http.StatusForbidden, "nothing was erased, since %v", err).
			WithHint("an erasure needs Read, Alter and Delete on each topic, its schedule and its retry topics")
	}

	p.add(snippet{"On the command line", e.command})
	return web.Errorf(http.StatusServiceUnavailable, "nothing was erased, since %v", err).
		WithHint("name fewer topics, or run the command, which is not limited as the console is")
}

// preview returns the blocks that the user must see before the confirmation.
func (e *erasing) preview(found *erasure.Plan, notes []string) []any {
	const allTime = "An erasure covers all time, whatever period was searched. "

	var blocks []any
	switch {
	case found.IsEmpty():
		blocks = append(blocks, empty{Title: "No record matches", Text: "There is nothing to erase."})
	case len(e.request.Records) > 0:
		blocks = warning("Erase "+found.Scope()+"? This cannot be undone.", "No offset changes, and later records stay.")
	default:
		blocks = warning("Erase "+found.Scope()+"? This cannot be undone.", allTime+"No offset changes, and later records stay.")
	}

	if len(found.KeysNotFound()) > 0 && !found.IsEmpty() {
		notes = append(notes, "no record has this key; older copies with it are erased all the same")
	}
	if unreadable := found.Unreadable(); len(unreadable) > 0 {
		notes = append(notes, "not searched for dead letters, since you may not read them: "+erasure.FirstFew(unreadable))
	}
	for _, note := range notes {
		blocks = append(blocks, notice{Tone: neutral, Title: sentence(note)})
	}

	if parts := found.Parts(); len(parts) > 0 {
		t := newTable("What is erased", "Topic", ">Records", "Note")
		for _, part := range parts {
			t.add(named(part.Topic, e.page.topicHref(part.Topic)), count(part.Records), sentence(part.Note()))
		}
		blocks = append(blocks, t)
	}
	return append(blocks, snippet{"On the command line", e.command})
}
