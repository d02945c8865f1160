//go:build external

package manual

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/docsession"
)

// TestExternalPythonSections follows the sections that TestExamples leaves out. They share one broker, so
// their topics must differ.
func TestExternalPythonSections(t *testing.T) {
	t.Parallel()
	reader := docsession.NewReader(t, provide(t, needs{python: true}))
	reader.Open(t, "cluster", "millrace dev --nodes 1")

	followed := map[string]bool{}
	for _, p := range readPages(t) {
		if p.runsElsewhere() {
			continue
		}

		sections := *p.Page
		sections.Blocks = nil
		for _, b := range p.Blocks {
			if p.needsPython(b) && !isIllustration(b) {
				sections.Blocks = append(sections.Blocks, b)
				followed[p.Path] = true
			}
		}
		reader.Follow(t, &sections)
	}

	for _, name := range []string{"docs/keyed-topics.md", "docs/queues.md", "docs/scheduling.md"} {
		if !followed[name] {
			t.Errorf("%s has no example in Python", name)
		}
	}
}
