// Package generate makes the files with which brokers are deployed and watched. It is their only
// source: "millrace generate" prints them, and the Debian package holds the unit and the
// configuration as made here.
//
// Each kind of file has an options struct whose fields are the command's flags. Generate rejects
// every value that the file's syntax would read as anything but that value.
package generate

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"text/template"

	"go.yaml.in/yaml/v3"
)

//go:embed templates
var templates embed.FS

// Syntax is the language of a file.
type Syntax int

// The languages.
const (
	YAML Syntax = iota
	JSON
	Unit // of systemd
)

// File is a generated file.
type File struct {
	Text   []byte
	Syntax Syntax
}

// render fills in a template, whose delimiters leave {{ }} to Prometheus. It panics on a template
// that is broken, which no input can cause.
func render(name string, syntax Syntax, data any) File {
	t := template.New(name).Delims("[[", "]]").Funcs(template.FuncMap{"quote": strconv.Quote})
	var text bytes.Buffer
	if err := template.Must(t.ParseFS(templates, "templates/"+name)).Execute(&text, data); err != nil {
		panic(err)
	}
	return File{text.Bytes(), syntax}
}

// Value returns the content as maps and lists, for printing in another syntax. Several Kubernetes
// objects become a List. A unit becomes its sections, with a list of values for each key.
func (f File) Value() (any, error) {
	if f.Syntax == Unit {
		return unitSections(string(f.Text)), nil
	}
	var documents []any
	for decoder := yaml.NewDecoder(bytes.NewReader(f.Text)); ; {
		var document any
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF) && len(documents) == 1:
			return documents[0], nil
		case errors.Is(err, io.EOF):
			return map[string]any{"apiVersion": "v1", "kind": "List", "items": documents}, nil
		case err != nil:
			return nil, fmt.Errorf("read the generated file: %w", err)
		}
		documents = append(documents, document)
	}
}

func unitSections(text string) map[string]map[string][]string {
	sections := map[string]map[string][]string{}
	var section map[string][]string
	for line := range strings.SplitSeq(text, "\n") {
		switch key, value, isSetting := strings.Cut(line, "="); {
		case strings.HasPrefix(line, "["):
			section = map[string][]string{}
			sections[strings.Trim(line, "[]")] = section
		case isSetting && !strings.HasPrefix(line, "#"):
			section[key] = append(section[key], value)
		}
	}
	return sections
}

// faults collects what is wrong with the flags, so that one run names all of it.
type faults []error

func (f *faults) addf(format string, args ...any) { *f = append(*f, fmt.Errorf(format, args...)) }

// match demands that the whole value has the form of pattern, which want puts into words.
func (f *faults) match(flag, value, pattern, want string) bool {
	ok := regexp.MustCompile(`^(?:` + pattern + `)$`).MatchString(value)
	if !ok {
		f.addf("--%s %.80q: want %s", flag, value, want)
	}
	return ok
}

func (f *faults) between(flag string, value, low, high int) bool {
	ok := low <= value && value <= high
	if !ok {
		f.addf("--%s %d: want %d to %d", flag, value, low, high)
	}
	return ok
}

// render returns the faults if there are any, and else the file.
func (f faults) render(name string, syntax Syntax, data any) (File, error) {
	if len(f) > 0 {
		return File{}, errors.Join(f...)
	}
	return render(name, syntax, data), nil
}
