package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/server/internal/http/web"
)

var progressTones = map[erasure.Progress]string{erasure.Pending: warn, erasure.Expiring: neutral, erasure.Clean: good}

// erasuresPage lists the erasures, below the caller's own that are not complete.
func erasuresPage(p *page) error {
	p.Title, p.Subtitle = "Erasures", "These are the erasures of the topics that you may read. The cluster has only hashes of their keys."
	p.Crumbs = []link{{Text: "Search", Href: "search"}}

	jobs, _ := p.erasureJobs()
	for _, job := range jobs {
		if job.Owner == p.Subject.Principal && job.State != jobComplete {
			shown := p.noticeOf(job)
			shown.Link = link{Text: "Show the status", Href: to("erasure", "job", job.ID)}
			p.add(shown)
		}
	}

	all, err := p.Server.Gateway.Eraser(p.Subject).List(p.ctx)
	if err != nil {
		return err
	}
	slices.Reverse(all)

	t := newTable("", "Erasure", "Began, UTC", ">Forms of keys?", ">Single records?", "Topics")
	t.Empty = empty{Title: "Nothing was erased", Text: "To erase records, search for them first.", Link: link{Text: "Search", Href: "search"}}
	for _, l := range paged(p, t, all) {
		name := named(fmt.Sprint("Erasure ", l.Erasure), to("erasure", "number", l.Erasure))
		t.add(name, timestamp(l.Time), count(l.KeyForms), count(l.Offsets), erasure.FirstFew(l.Topics))
	}
	p.add(t, snippet{"On the command line", command("erase", "list")})
	return nil
}

// erasurePage shows the erasure that the query names: by its number, or by the job that has begun it.
func erasurePage(p *page) error {
	// The title has no number, since a live page replaces only its blocks, and may be older than the number.
	p.Title = "Erasure"
	p.Crumbs = []link{{Text: "Search", Href: "search"}, {Text: "Erasures", Href: "erasures"}}
	jobs, isWhole := p.erasureJobs()

	if !p.query.Has("job") {
		asked, err := number[int64]("number of an erasure", cmp.Or(p.query.Get("number"), none))
		if err != nil {
			return err
		}

		// A job tells its number only once it has given its first orders, and may be this erasure's.
		isBeginning := func(job erasureJob) bool { return job.State == jobRunning && job.Done.Erasure == 0 }
		return p.showErasure(uint64(asked), jobs, isWhole && !slices.ContainsFunc(jobs, isBeginning))
	}

	at := slices.IndexFunc(jobs, func(job erasureJob) bool { return job.ID == p.query.Get("job") && job.Owner == p.Subject.Principal })
	if at < 0 {
		p.add(link{Text: "Show the erasures", Href: "erasures"})
		return web.Errorf(http.StatusNotFound, "it is not known how far this erasure has come").
			WithHint("it is old, or its broker has stopped; search again, and erase what is left")
	}

	job := jobs[at]
	if job.Done.Erasure != 0 {
		return p.showErasure(job.Done.Erasure, jobs, true)
	}

	p.Live = job.State == jobRunning
	p.add(p.noticeOf(job))
	return nil
}

// showErasure shows an erasure's status. hasAllJobs says that jobs would have the erasure's, if a broker has one.
func (p *page) showErasure(number uint64, jobs []erasureJob, hasAllJobs bool) error {
	eraser := p.Server.Gateway.Eraser(p.Subject)
	status, err := eraser.Status(p.ctx, number)
	if errors.Is(err, erasure.ErrUnknownErasure) {
		return web.Errorf(http.StatusNotFound, "%v", err)
	}
	if err != nil {
		return err
	}

	report, err := eraser.Report(p.ctx, number, status)
	if err != nil {
		return err
	}

	at := slices.IndexFunc(jobs, func(job erasureJob) bool { return job.Done.Erasure == number && job.State != jobComplete })
	switch {
	case at >= 0:
		p.Live = jobs[at].State == jobRunning
		p.add(p.noticeOf(jobs[at]))
	case !hasAllJobs && report.Clean:
		p.Live = true
		p.add(warning(fmt.Sprintf("Erasure %d may lack orders", number), "A console is beginning an erasure just now, or its broker does not respond.")...)
	default:
		p.Live = !status.IsSettled()
		p.add(verdictOn(report))
	}

	p.addPlaces(report)
	p.add(snippet{"On the command line", command("erase", "status", number)})
	return nil
}

// verdictOn sums up the status of an erasure that has all its orders.
func verdictOn(report erasure.Report) notice {
	name := fmt.Sprint("Erasure ", report.Erasure)

	switch {
	case report.Clean:
		return notice{Tone: good, Title: name + " is finished", Text: "Every place that it reaches is clean."}
	case !report.IsSettled():
		return notice{Tone: neutral, Title: name + " is under way", Text: "The cluster goes on by itself."}
	case len(report.Leftovers) > 0:
		return notice{Tone: warn, Title: name + " has leftovers", Text: "An operator must remove the files below."}
	}
	return notice{Tone: neutral, Title: name + " waits for older copies to expire"}
}

// noticeOf says how far a job has come that is not complete. Only its owner gets the details, which may name topics.
func (p *page) noticeOf(job erasureJob) notice {
	name := "An erasure"
	if job.Done.Erasure != 0 {
		name = fmt.Sprint("Erasure ", job.Done.Erasure)
	}
	isOwner := job.Owner == p.Subject.Principal

	switch {
	case job.State == jobFailed && isOwner:
		text := sentence(job.Reason) + "; " + job.Done.String() + ". Search again, and erase what is left."
		return notice{Tone: bad, Title: name + " has stopped before its end", Text: text}
	case job.State == jobFailed:
		return notice{Tone: bad, Title: name + " has stopped before its end", Text: "Some of the chosen records may have been left out."}
	case job.Reason != "" && isOwner:
		return notice{Tone: neutral, Title: name + " is under way", Text: "It waits for the leaders, to look for late dead letters: " + job.Reason + "."}
	}
	return notice{Tone: neutral, Title: name + " is under way", Text: "It goes on if you close this page."}
}

func (p *page) addPlaces(report erasure.Report) {
	places := newTable("Places", "Place", "Progress", "State")
	places.Note = "Began " + timestamp(report.Time) + " UTC in " + erasure.FirstFew(report.Topics)
	for _, place := range report.Places() {
		places.add(cell{Text: sentence(place.Name), Class: "name"}, badge(sentence(string(place.Progress)), progressTones[place.Progress]), sentence(place.State))
	}

	unreached := newTable("Not reached", "What may still have the records")
	for _, place := range report.NotReached {
		unreached.add(place)
	}
	p.add(places, unreached)
}
