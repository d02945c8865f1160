package manual

import (
	"io/fs"
	"os"
	"path"
	"testing"

	"github.com/millrace/millrace/internal/testing/docpage"
)

// page is a Markdown file, with the checks of this package as its methods.
type page struct{ *docpage.Page }

func parsePage(name string, source []byte) *page { return &page{docpage.Parse(name, source)} }

// readPages parses README.md, CHANGELOG.md and every page under docs/.
func readPages(t *testing.T) []*page {
	t.Helper()
	pages := []*page{readPage(t, "README.md"), readPage(t, "CHANGELOG.md")}
	check(t, fs.WalkDir(os.DirFS(root), "docs", func(name string, _ fs.DirEntry, err error) error {
		if err == nil && path.Ext(name) == ".md" {
			pages = append(pages, readPage(t, name))
		}
		return err
	}))
	return pages
}

func readPage(t *testing.T, name string) *page {
	t.Helper()
	source, err := fs.ReadFile(os.DirFS(root), name)
	check(t, err)
	return parsePage(name, source)
}

// eachPage runs a subtest for every page, named by its path.
func eachPage(t *testing.T, test func(*testing.T, *page)) {
	for _, p := range readPages(t) {
		t.Run(p.Path, func(t *testing.T) { test(t, p) })
	}
}
