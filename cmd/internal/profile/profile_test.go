package profile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf16"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func saved(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "profiles.yaml")
	check(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func edit(t *testing.T, path string, change func(*File)) (string, error) {
	t.Helper()
	_, err := Update(t.Context(), path, func(f *File) error { change(f); return nil })
	text, _ := os.ReadFile(path)
	return string(text), err
}

const commented = `# My clusters.
current: prod # careful
profiles:
  # The shop.
  prod:
    brokers: # two racks
      - a:1 # first
      - b:1
    timeout: 30s # far away
  test:
    brokers: [t:1] # mine
    proxy: true
`

func TestChangesKeepCommentsHoweverTheFileWasSaved(t *testing.T) {
	const want = `# My clusters.
current: "010" # careful
profiles:
  # The shop.
  prod:
    brokers: # two racks
      - a:1 # first
      - c:1
    timeout: "" # far away
  test:
    brokers: # mine
      - u:1
    proxy: true
  "010":
    description: 'a: b # c'
    brokers:
      - '[::1]:9092'
    timeout: 1s
previous: prod
`
	wide := "\xff\xfe"
	for _, unit := range utf16.Encode([]rune(commented)) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	for _, text := range []string{commented, "\ufeff" + commented, strings.ReplaceAll(commented, "\n", "\r\n"), strings.TrimSpace(commented), wide} {
		got, err := edit(t, saved(t, text), func(f *File) {
			f.Put(Profile{Name: "prod", Brokers: []string{"a:1", "c:1"}})
			f.Put(Profile{Name: "test", Brokers: []string{"u:1"}})
			f.Put(Profile{Name: "010", Description: "a: b # c", Brokers: []string{"[::1]:9092"}, Timeout: time.Second})
			f.Use("010")
		})
		if got != want || err != nil {
			t.Fatalf("%q became\n%s\n%v", text, got, err)
		}
	}
}

func TestFirstProfile(t *testing.T) {
	const one = "profiles:\n  a:\n    brokers:\n      - a:1\n"
	for before, want := range map[string]string{"": one, "{}": one, "profiles:\n": one, "profiles: {}\n": one, "# later\n---\n": "# later\n\n" + one} {
		got, err := edit(t, saved(t, before), func(f *File) { f.Put(Profile{Name: "a", Brokers: []string{"a:1"}}) })
		if got != want || err != nil {
			t.Errorf("%q became %q, %v", before, got, err)
		}
	}
}

func TestAnchorsNeverChangeAnotherProfile(t *testing.T) {
	const shared = "profiles:\n  a: &a\n    brokers: a:1\n  b:\n    <<: *a\n    timeout: 1s\n"
	for _, change := range []func(*File){
		func(f *File) { f.Put(Profile{Name: "a", Brokers: []string{"x:1"}}) },
		func(f *File) { f.Delete("a") },
	} {
		if got, err := edit(t, saved(t, shared), change); got != shared || err == nil {
			t.Errorf("it became %q, %v", got, err)
		}
	}
	if got, err := edit(t, saved(t, shared), func(f *File) { f.Use("b") }); got != shared+"current: b\n" || err != nil {
		t.Errorf("it became %q, %v", got, err)
	}
}

func TestFaultsHaveLineAndCause(t *testing.T) {
	for text, want := range map[string]string{
		"```yaml\ncurrent: a\n":    "1: this line is Markdown",
		"- a\n":                    "1: the file must consist",
		"current: a\ncurrent: b\n": `2: the file has "current" twice, first in line 1`,
		"# x\ncurent: a\n":         `2: unknown key "curent"`,
		"\ncurrent: a\n":           `2: the current profile "a" is not among`,
		"profiles:\n\ta:\n":        "2: this line is indented with a tab",
		"profiles:\n  a:\n    brokers:\u00a0a:1\n":  "3: this line has a no-break space",
		"profiles:\n  a: \"x\n":                     "not valid YAML",
		"profiles:\n  a: *b\n":                      "2: not valid YAML: unknown anchor",
		"profiles:\n  caf\xe9:\n":                   "2: this line is not UTF-8",
		"p\x00r\x00":                                "1: it has zero bytes",
		"profiles:\n---\ncurrent: a\n":              "3: a second YAML document",
		"profiles:\n  a:\n":                         `2: profile "a": it has no brokers`,
		"profiles:\n  a: &a\n    <<: *a\n":          `2: profile "a": it has no brokers`,
		"profiles:\n  a:\n    brokers: [a: 1]\n":    `3: profile "a": brokers takes addresses`,
		"profiles:\n  a:\n    brokers: a:1 b:1\n":   `3: profile "a": broker address "a:1 b:1" is not host:port`,
		"profiles:\n  a: {brokers: a, timeout: 30}": `2: profile "a": timeout "30" is not a time`,
		strings.Repeat("#", maxBytes+1):             "1: the file is larger",
	} {
		f, err := Load(saved(t, text))
		if err == nil {
			if err = f.Fault; len(f.Profiles) > 0 {
				err = f.Check(f.Profiles[0])
			}
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: got %v, want %s", text, err, want)
		}
	}
}

func TestWritersLoseNothingAndKeepALink(t *testing.T) {
	dir := t.TempDir()
	link, target := filepath.Join(dir, "profiles.yaml"), filepath.Join(dir, "dotfile")
	check(t, os.Symlink("dotfile", link))
	const writers = 8
	var all sync.WaitGroup
	for i := range writers {
		all.Go(func() {
			if _, err := edit(t, link, func(f *File) { f.Put(Profile{Name: fmt.Sprint("p", i), Brokers: []string{"a:1"}}) }); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	f, err := Load(target)
	check(t, err)
	info, err := os.Lstat(target)
	check(t, err)
	if len(f.Profiles) != writers || info.Mode() != 0o600 {
		t.Errorf("the target has mode %v and the profiles %v", info.Mode(), f.Names())
	}
}

func TestPath(t *testing.T) {
	for want, environment := range map[string]map[string]string{
		"/x/millrace/profiles.yaml":         {"XDG_CONFIG_HOME": "/x", "HOME": "/h"},
		"/h/.config/millrace/profiles.yaml": {"XDG_CONFIG_HOME": "relative", "HOME": "/h"},
		"":                                  {},
	} {
		if got := Path(func(name string) string { return environment[name] }); got != want {
			t.Errorf("%v: got %q", environment, got)
		}
	}
}
