package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/search"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

// The bounds of a search across topics.
const (
	topicsSearchTime = 15 * time.Second
	keptMatches      = 200
)

var errSearchTime = fmt.Errorf("the console stops after %v", topicsSearchTime)

// matches is a block: the records that a search across topics has found.
type matches struct {
	Title, Note string
	Rows        []recordRow
	// Older widens the search to all time, if it has a start.
	Older   link
	Exports []link
}

func searchPage(p *page) error {
	p.Title, p.Subtitle = "Search", "Follow a key, a text or a trace across topics. All conditions must hold."
	p.Buttons = []link{{Text: "Erasures", Href: "erasures"}}
	p.add(p.queryForm("Search",
		field{Name: "key", Label: "Whole key", Kind: "search", Placeholder: "Such as o-7"},
		field{Name: "text", Label: "Exact text", Kind: "search", Placeholder: "In a key, value or header"},
		field{Name: "filter", Label: "Expression", Kind: "search", Placeholder: "Such as value.total > 100"},
		field{Name: "trace", Label: "Trace id", Kind: "search", Placeholder: "32 hex digits, or a traceparent"},
		field{Name: "topics", Label: "Topics", Kind: "search", Placeholder: "All, or such as shop.*"},
		field{Name: "since", Label: "Since", Placeholder: search.DefaultSince + ", a time, or all"},
		field{Name: "until", Label: "Until", Placeholder: "1h, or a time"},
		field{Name: "by", Label: "Count by", Kind: "search", Placeholder: "Such as value.country"},
		field{Name: "every", Label: "Count for each", Options: windowOptions(p.query.Get("every"))},
	))

	request := p.searchRequest()
	by := strings.TrimSpace(p.query.Get("by"))
	every := p.query.Get("every")
	if by != "" || every != "" {
		return p.addCount(request, by, every)
	}
	if !request.HasCondition() {
		p.add(empty{Title: "Give a key, a text, an expression or a trace id",
			Text: "Or count records by a field. A search covers the last 24 hours, unless you say otherwise."})
		return nil
	}

	query, err := p.parseQuery(request)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeoutCause(p.ctx, topicsSearchTime, errSearchTime)
	defer cancel()
	s, err := p.Server.Gateway.SearchTopics(ctx, p.Subject, query, keptMatches)
	if err != nil {
		return err
	}

	p.Buttons = append(p.Buttons, p.eraseLink())
	p.addOmissions(&s.Report, notice{Tone: warn, Title: "This search is incomplete",
		Text: "The topics below may have more matches. Search fewer topics or a shorter time, export the matches, which reads for longer, or run the command at the end of this page."})
	p.addMatches(s)
	p.add(snippet{"On the command line", searchCommand("search", request, query.Globs)})
	return nil
}

// searchRequest reads the query. Spaces count only in a key and a text.
func (p *page) searchRequest() search.Request {
	trimmed := func(name string) string { return strings.TrimSpace(p.query.Get(name)) }
	return search.Request{
		Globs:  p.query["topics"],
		Key:    p.query.Get("key"),
		Text:   p.query.Get("text"),
		Filter: trimmed("filter"),
		Trace:  trimmed("trace"),
		Since:  trimmed("since"),
		Until:  trimmed("until"),
	}
}

// parseQuery checks a request, whose expression runs within a broker's bounds.
func (p *page) parseQuery(request search.Request) (*search.Query, error) {
	query, err := search.Parse(request, p.Server.Gateway.Now(), recordfilter.CompileRestricted)
	if mistake, ok := errors.AsType[*search.InputError](err); ok {
		return nil, web.Invalid("%v", mistake).WithHint(mistake.Hint)
	}
	return query, err
}

// searchCommand returns the command line for the same search. verb is search or aggregate.
func searchCommand(verb string, r search.Request, globs []string, moreFlags ...any) string {
	conditions := given("--key", r.Key, "--text", r.Text, "--filter", r.Filter, "--trace", r.Trace, "--since", r.Since, "--until", r.Until)
	flags := slices.Concat(moreFlags, conditions)

	var topics []any
	for _, glob := range globs {
		topics = append(topics, glob)
	}

	looksLikeFlag := func(glob string) bool { return strings.HasPrefix(glob, "-") }
	if slices.ContainsFunc(globs, looksLikeFlag) {
		return command(slices.Concat([]any{verb}, flags, []any{"--"}, topics)...)
	}
	return command(slices.Concat([]any{verb}, topics, flags)...)
}

// addOmissions says what a search has left out. incomplete stands before the unfinished topics, if there are any.
func (p *page) addOmissions(s *search.Report, incomplete notice) {
	unfinished := s.Unfinished()
	if len(unfinished) > 0 {
		p.add(incomplete)

		t := newTable("Unfinished topics", "Topics", "Reason")
		for _, u := range unfinished {
			t.add(cell{Text: strings.Join(u.Topics, ", "), Class: "name"}, sentence(u.Reason.Error()))
		}
		p.add(t)
	}

	for _, note := range s.Notes() {
		p.add(notice{Tone: neutral, Title: sentence(note)})
	}
}

// addMatches lists the matches. It says "no record matches" only of a complete search.
func (p *page) addMatches(s *gateway.TopicsSearch) {
	found := matches{Note: "Oldest first · from " + s.Scope(), Exports: exportLinks(p.query)}
	if !s.Since.IsZero() {
		found.Older = link{Text: "Search older records too", Href: p.with("since", "all")}
	}
	for _, e := range s.Matches.Sorted() {
		found.Rows = append(found.Rows, recordRow{e})
	}

	switch {
	case s.Matches.Dropped > 0:
		found.Title = fmt.Sprintf("The newest %d of %s found", len(found.Rows), count(int64(len(found.Rows))+s.Matches.Dropped))
		p.add(found)
	case len(found.Rows) > 0:
		found.Title = count(len(found.Rows)) + " found"
		p.add(found)
	case s.AllDenied():
		p.add(empty{Title: "No match in what was searched", Text: "That was " + s.Scope() + "."})
	case !s.RulesOutOthers():
		// An export may still find some.
		found.Title, found.Note = "No match in what was searched", "That was "+s.Scope()+"."
		p.add(found)
	default:
		p.add(empty{Title: "No record matches", Text: "It has searched " + s.Scope() + ". Upper and lower case differ.", Link: found.Older})
	}
}

// Place names the record as TOPIC/PARTITION/OFFSET.
func (r recordRow) Place() string { return search.Place(&r.Record) }

// Searches links to the other records with the same key, and of the same trace.
func (r recordRow) Searches() []link {
	const maxKey = 1000 // a longer one may be cut, and makes a long URL

	var links []link
	key := search.KeyOf(schemacodec.Decoded{Record: &r.Record, IDs: r.SchemaIDs})
	if len(key) > 0 && len(key) <= maxKey {
		links = append(links, link{Text: "This key in all topics", Href: r.searchLink("key", key)})
	}
	if trace := search.TraceOf(&r.Record); trace != "" {
		links = append(links, link{Text: "This trace in all topics", Href: r.searchLink("trace", trace)})
	}
	return links
}

// searchLink returns a search that covers this record and the hours before it, however old it is.
func (r recordRow) searchLink(condition, value string) string {
	const lead = 12 * time.Hour

	var since string
	switch from := r.Timestamp.Add(-lead); {
	case from.Unix() <= 0:
		// The record has no timestamp.
		since = "all"
	case time.Since(r.Timestamp) > lead:
		since = from.UTC().Format(time.RFC3339)
	}

	var topics string
	if strings.HasPrefix(r.Topic, "__") {
		topics = "* " + r.Topic
	}
	return to("search", condition, value, "since", since, "topics", topics)
}
