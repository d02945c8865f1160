package torture

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// leastNoticed is how many sites a full run must notice, so that sites cannot drop out unseen.
const leastNoticed = 120

// site is what one run omits.
type site struct {
	place  string          // of its outermost call
	pieces map[string]bool // of stacks, for crashfs.EnvOmit
	tests  []*test         // that reach it and simulate a power loss; none if it is never hit
}

// findSites returns, by name, the sites that the tests hit, and one without pieces for
// each call of a sync or a helper that no test hits.
func findSites(src source, tests []*test) map[string]*site {
	sites, hit := map[string]*site{}, map[string]bool{}
	for _, t := range tests {
		for _, stack := range t.stacks {
			for _, piece := range src.split(stack) {
				name := src.name(piece)
				if sites[name] == nil {
					sites[name] = &site{place: piece[len(piece)-1], pieces: map[string]bool{}}
				}
				s := sites[name]
				s.pieces[strings.Join(piece, " ")] = true
				if t.crashes && !slices.Contains(s.tests, t) {
					s.tests = append(s.tests, t)
				}
				for _, place := range piece {
					hit[place] = true
				}
			}
		}
	}
	for place, l := range src {
		if l.callee != "" && !hit[place] {
			sites[l.String()] = &site{place: place}
		}
	}
	return sites
}

// omit runs tests without the site's syncs, and returns the first that fails, or "".
func (s *site) omit(ctx context.Context) (string, error) {
	env := crashfs.EnvOmit + "=" + strings.Join(slices.Collect(maps.Keys(s.pieces)), "\n")
	for _, t := range s.tests {
		out, err := t.run(ctx, env)
		if err == nil {
			continue
		}
		if !strings.Contains(out, "--- FAIL: "+t.name) { // killed, or timed out: that proves nothing
			return "", fmt.Errorf("%v came to no verdict: %w\n%s", t, err, out)
		}
		return t.String(), nil
	}
	return "", nil
}

// judge returns the verdict on a site, given the test that failed without it.
func (s *site) judge(name, failing string) (verdict string, ok bool) {
	switch hit := len(s.pieces) > 0; {
	case !hit && slices.Contains(systemCalls, name):
		return "(system call)", true
	case !hit:
		return "NEVER HIT", false
	case failing == "":
		return "NOT NOTICED", false
	}
	return failing, true
}

// listSites prints the sites whose names match, and their number followed by noun.
func listSites(w io.Writer, sites map[string]*site, only *regexp.Regexp, noun string) {
	listed := 0
	for _, name := range slices.Sorted(maps.Keys(sites)) {
		if only.MatchString(name) {
			fmt.Fprintf(w, "%-54s %s\n", name, strings.TrimPrefix(sites[name].place, module))
			listed++
		}
	}
	fmt.Fprintln(w, listed, noun)
}

// mutate omits each site whose name matches, and prints which test notices.
func mutate(ctx context.Context, sites map[string]*site, only *regexp.Regexp) error {
	noticed := 0
	var failures []error
	fmt.Printf("%3s %-31s %-54s %s\n", "", "PLACE", "SYNC LEFT OUT", "FAILING TEST")
	for i, name := range slices.Sorted(maps.Keys(sites)) {
		if !only.MatchString(name) {
			continue
		}
		s := sites[name]
		failing, err := s.omit(ctx)
		if err != nil {
			return fmt.Errorf("without %s: %w", name, err)
		}
		verdict, ok := s.judge(name, failing)
		fmt.Printf("%3d %-31s %-54s %s\n", i+1, strings.TrimPrefix(s.place, module), name, verdict)
		if !ok {
			failures = append(failures, fmt.Errorf("%s: %s", name, verdict))
		} else if failing != "" {
			noticed++
		}
	}
	if only.String() != "" {
		return errors.Join(failures...)
	}
	fmt.Printf("\n%d sites: %d noticed (at least %d), %d system calls below the crashing file system\n",
		len(sites), noticed, leastNoticed, len(systemCalls))
	for _, name := range systemCalls {
		if sites[name] == nil {
			failures = append(failures, fmt.Errorf("%s is listed as a system call, and is no site", name))
		}
	}
	if noticed < leastNoticed {
		failures = append(failures, fmt.Errorf("%d sites were noticed, must be %d", noticed, leastNoticed))
	}
	return errors.Join(failures...)
}
