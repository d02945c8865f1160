package manual

import (
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// resolve returns the file, relative to root, and the anchor that a link of the page names. The
// file is empty for a link to another site.
func (p *page) resolve(link string) (file, anchor string, err error) {
	u, err := url.Parse(link)
	switch {
	case err != nil || u.Scheme != "":
		return "", "", err
	case u.Path == "":
		return p.Path, u.Fragment, nil
	}
	return path.Join(path.Dir(p.Path), u.Path), u.Fragment, nil
}

// follow reports why a link of the page leads nowhere.
func (p *page) follow(link string) error {
	file, anchor, err := p.resolve(link)
	if file == "" {
		return err
	}
	if anchor == "" {
		_, err := fs.Stat(os.DirFS(root), file)
		return err
	}
	target := p
	if file != p.Path {
		source, err := fs.ReadFile(os.DirFS(root), file)
		if err != nil {
			return err
		}
		target = parsePage(file, source)
	}
	if !target.Anchors[anchor] {
		return fmt.Errorf("%s has no heading #%s", file, anchor)
	}
	return nil
}

func TestLinks(t *testing.T) {
	eachPage(t, func(t *testing.T, p *page) {
		for _, link := range p.Links {
			if err := p.follow(link); err != nil {
				t.Errorf("%s: link to %s: %v", p.Path, link, err)
			}
		}
	})
}

func TestBrokenLinksAreFound(t *testing.T) {
	p := parsePage("docs/limits.md", nil)
	for link, works := range map[string]bool{
		"../README.md": true, "../README.md#millrace": true, "operations/": true, "https://example.com/a#b": true,
		"CHANGELOG.md": false, "../README.md#absent": false, "#absent": false, "../../README.md": false,
	} {
		if err := p.follow(link); (err == nil) != works {
			t.Errorf("%s: got %v, want it to work: %t", link, err, works)
		}
	}
}

func TestReadmeIsShort(t *testing.T) {
	if n := strings.Count(readPage(t, "README.md").Source, "\n"); n > 150 {
		t.Errorf("README.md has %d lines, more than 150: move details to a page under docs/", n)
	}
}

// linksTo reports whether the page has a link to a file, which is relative to root.
func (p *page) linksTo(target string) bool {
	return slices.ContainsFunc(p.Links, func(link string) bool {
		file, _, _ := p.resolve(link) // TestLinks reports the error
		return file == target
	})
}

func TestIndexLinksEveryPage(t *testing.T) {
	readme, index := readPage(t, "README.md"), readPage(t, "docs/README.md")
	if !readme.linksTo(index.Path) {
		t.Errorf("%s does not link %s", readme.Path, index.Path)
	}
	for _, p := range readPages(t) {
		if p.Path != readme.Path && p.Path != index.Path && !index.linksTo(p.Path) {
			t.Errorf("%s does not link %s: add it under the task that it serves", index.Path, p.Path)
		}
	}
}
