// Package docpage reads a page of the manual for the tests that run it, and compares what a command
// printed with what the page shows.
package docpage

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"
)

// Page is what the tests need of one Markdown file.
type Page struct {
	Path    string // relative to the top of the repository, with slashes
	Source  string
	Blocks  []Block
	Spans   []string // inline code
	Links   []string // destinations of links and images
	Anchors map[string]bool
}

// Block is a fenced code block.
type Block struct {
	Language   string
	Attributes map[string]string // the words KEY=VALUE after the language
	Text       string
	Line       int    // of its first line of text
	Section    string // the anchor of the heading above it
}

// Parse reads the Markdown of the file with this name.
func Parse(name string, source []byte) *Page {
	p := &Page{Path: name, Source: string(source), Anchors: map[string]bool{}}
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
			b := Block{Language: string(n.Language(source)), Text: string(n.Lines().Value(source)), Section: section}
			b.Attributes = attributes(n, source)
			if n.Lines().Len() > 0 {
				b.Line = 1 + strings.Count(p.Source[:n.Lines().At(0).Start], "\n")
			}
			p.Blocks = append(p.Blocks, b)
		case *ast.CodeSpan:
			p.Spans = append(p.Spans, strings.ReplaceAll(plainText(n, source), "\n", " "))
		case *ast.Link:
			p.Links = append(p.Links, string(n.Destination))
		case *ast.Image:
			p.Links = append(p.Links, string(n.Destination))
		}
		return ast.WalkContinue, nil
	})
	return p
}

// attributes returns the words KEY=VALUE in the line that opens a block.
func attributes(block *ast.FencedCodeBlock, source []byte) map[string]string {
	if block.Info == nil {
		return nil
	}

	all := map[string]string{}
	for word := range strings.FieldsSeq(plainText(block.Info, source)) {
		if key, value, ok := strings.Cut(word, "="); ok {
			all[key] = value
		}
	}
	return all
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
func (p *Page) addAnchor(heading string) string {
	base := strings.ReplaceAll(notInAnchors.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
	anchor := base
	for i := 1; p.Anchors[anchor]; i++ {
		anchor = fmt.Sprintf("%s-%d", base, i)
	}
	p.Anchors[anchor] = true
	return anchor
}

// Step is one command of a block, and the output that the block shows for it.
type Step struct {
	Command string
	Output  []string
	Line    int
}

// Steps splits a console or shell block into its commands. In a console block they begin with
// "$ "; a backslash at the end of a line continues a command.
func (b Block) Steps() []Step {
	var steps []Step
	continued := false
	for i, line := range strings.Split(strings.TrimRight(b.Text, "\n"), "\n") {
		command, prompted := strings.CutPrefix(line, "$ ")
		switch {
		case continued:
			steps[len(steps)-1].Command += " " + strings.TrimSpace(strings.TrimSuffix(line, `\`))
		case prompted || b.Language != "console" || len(steps) == 0:
			steps = append(steps, Step{Command: strings.TrimSuffix(command, `\`), Line: b.Line + i})
		default:
			steps[len(steps)-1].Output = append(steps[len(steps)-1].Output, line)
			continue
		}
		continued = strings.HasSuffix(line, `\`)
	}
	return steps
}
