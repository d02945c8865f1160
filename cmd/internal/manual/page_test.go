package manual

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"
)

// page is what the tests need of one Markdown file.
type page struct {
	path    string // relative to root, with slashes
	source  string
	blocks  []block
	spans   []string // inline code
	links   []string // destinations of links and images
	anchors map[string]bool
}

// block is a fenced code block.
type block struct {
	language string
	text     string
	line     int    // of its first line of text
	section  string // the anchor of the heading above it
}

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
		t.Run(p.path, func(t *testing.T) { test(t, p) })
	}
}

func parsePage(name string, source []byte) *page {
	p := &page{path: name, source: string(source), anchors: map[string]bool{}}
	parser := goldmark.New(goldmark.WithExtensions(extension.Table)).Parser()
	section := ""
	// The visitor never fails, so neither does the walk.
	_ = ast.Walk(parser.Parse(text.NewReader(source)), func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Heading:
			section = p.addAnchor(plainText(n, source))
		case *ast.FencedCodeBlock:
			b := block{language: string(n.Language(source)), text: string(n.Lines().Value(source)), section: section}
			if n.Lines().Len() > 0 {
				b.line = 1 + strings.Count(p.source[:n.Lines().At(0).Start], "\n")
			}
			p.blocks = append(p.blocks, b)
		case *ast.CodeSpan:
			p.spans = append(p.spans, strings.ReplaceAll(plainText(n, source), "\n", " "))
		case *ast.Link:
			p.links = append(p.links, string(n.Destination))
		case *ast.Image:
			p.links = append(p.links, string(n.Destination))
		}
		return ast.WalkContinue, nil
	})
	return p
}

// plainText returns the text of a node without its markup.
func plainText(n ast.Node, source []byte) string {
	if leaf, ok := n.(*ast.Text); ok {
		return string(leaf.Segment.Value(source))
	}
	var all strings.Builder
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		all.WriteString(plainText(child, source))
	}
	return all.String()
}

var notInAnchors = regexp.MustCompile(`[^\pL\pN _-]`)

// addAnchor records the anchor that GitHub gives a heading: lower case, without punctuation, with
// hyphens for spaces, and numbered if the page has it already.
func (p *page) addAnchor(heading string) string {
	base := strings.ReplaceAll(notInAnchors.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
	anchor := base
	for i := 1; p.anchors[anchor]; i++ {
		anchor = fmt.Sprintf("%s-%d", base, i)
	}
	p.anchors[anchor] = true
	return anchor
}

// step is one command of a block, and the output that the block shows for it.
type step struct {
	command string
	output  []string
	line    int
}

// steps splits a console or shell block into its commands. In a console block they begin with
// "$ "; a backslash at the end of a line continues a command.
func (b block) steps() []step {
	var steps []step
	continued := false
	for i, line := range strings.Split(strings.TrimRight(b.text, "\n"), "\n") {
		command, prompted := strings.CutPrefix(line, "$ ")
		switch {
		case continued:
			steps[len(steps)-1].command += " " + strings.TrimSpace(strings.TrimSuffix(line, `\`))
		case prompted || b.language != "console" || len(steps) == 0:
			steps = append(steps, step{command: strings.TrimSuffix(command, `\`), line: b.line + i})
		default:
			steps[len(steps)-1].output = append(steps[len(steps)-1].output, line)
			continue
		}
		continued = strings.HasSuffix(line, `\`)
	}
	return steps
}
