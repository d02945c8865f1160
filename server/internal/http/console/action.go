package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/millrace/millrace/server/internal/http/web"
)

// action sets a page up for a change. It rejects a caller who may not see what the form would show.
type action func(*page) (*change, error)

// change is a form, and what to make of it. Its subject is in the query, where any bytes survive.
type change struct {
	verb, back string
	fields     []field
	// plan checks the input, and changes nothing.
	plan func() (*plan, error)
}

// plan is a change that is ready to be made.
type plan struct {
	command string
	// A plan with a preview is made only after the user has seen that, and has typed confirm if it is set.
	preview []any
	confirm string
	// pinned comes back with the confirmation, for a plan that could be another one by then.
	pinned string
	// apply is nil if there is nothing to do. It may add blocks, or redirect.
	apply      func() error
	done, next string
}

// serve leads from the form through the preview to the result. A GET never changes anything.
func (a action) serve(p *page) error {
	c, err := a(p)
	if err != nil {
		return err
	}
	input := p.query
	if p.R.Method == http.MethodPost {
		if err := p.readForm(); err != nil {
			return err
		}
		input = p.posted
	}
	f := form{Action: p.with(), Submit: c.verb, Fields: filled(c.fields, input), Cancel: c.back}
	if len(c.fields) > 0 && (p.posted == nil || p.word("step") == "edit") {
		p.add(f)
		return nil
	}
	planned, err := c.plan()
	if err == nil && planned.preview != nil {
		confirmed, mistyped := p.word("step") == "apply", planned.confirm != "" && p.word("confirm") != planned.confirm
		if !confirmed || mistyped || planned.apply == nil {
			if p.review(planned, f); confirmed && mistyped {
				return web.Invalid("nothing was changed: type %s to confirm", planned.confirm)
			}
			return nil
		}
	}
	if err == nil && p.posted != nil {
		err = p.apply(planned, c.back)
	}
	if err != nil && len(c.fields) > 0 {
		p.add(f)
	}
	return err
}

func (p *page) review(planned *plan, f form) {
	f.Review, f.Editable, f.Danger, f.Submit = true, len(f.Fields) > 0, planned.confirm != "", p.Title
	for i, shown := range f.Fields {
		f.Fields[i] = field{Name: shown.Name, Value: shown.Value, Kind: "hidden"}
	}
	f.Fields = append(f.Fields, field{Name: "pinned", Value: planned.pinned, Kind: "hidden"})
	if planned.apply == nil {
		f.Submit = ""
	} else if planned.confirm != "" {
		f.Fields = append(f.Fields, field{Name: "confirm", Label: "Type " + planned.confirm + " to confirm", Required: true})
	}
	p.add(planned.preview...)
	p.add(f, snippet{"On the command line", planned.command})
}

func (p *page) apply(planned *plan, back string) error {
	if err := planned.apply(); err != nil {
		problem := web.ProblemOf(err)
		if problem.Status >= http.StatusInternalServerError && problem.Outcome == "" {
			problem.Hint = "the outcome is unknown: see whether the change was made before you try again"
		}
		return problem
	}
	if p.status == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, time.Second)
	defer cancel()
	_ = p.config.Cluster.CaughtUp(ctx) // so that the next page shows the change, which is made in any case
	p.Blocks = slices.Insert(p.Blocks, 0, any(notice{Tone: good, Title: planned.done, Link: link{Text: "Continue", Href: cmp.Or(planned.next, back)}}))
	p.add(snippet{"On the command line", planned.command})
	return nil
}

// typable returns a name, or a word in the place of one that a person could not type.
func typable(name string) string {
	if len(name) > 80 || !plainWord.MatchString(name) {
		return "yes"
	}
	return name
}

func warning(title, text string) []any { return []any{notice{Tone: warn, Title: title, Text: text}} }
