package protocol

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// exempt matches the files that spell names out on purpose: tests and test programs, which thereby
// notice a changed value, and examples, which users copy.
var exempt = regexp.MustCompile(`_test\.go$|^(internal/testing/|cmd/demo/|client/examples/)`)

// eachString calls do with each string literal in the source below a directory of the module.
func eachString(t *testing.T, dir string, do func(file, literal string)) {
	root := os.DirFS("../..")
	err := fs.WalkDir(root, dir, func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || exempt.MatchString(name) {
			return err
		}
		text, err := fs.ReadFile(root, name)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(name, -1, len(text)), text, nil, 0)
		for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
			if kind == token.STRING {
				do(name, literal)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestNamesAreWrittenOnce(t *testing.T) {
	name := regexp.MustCompile(`^"\w*[._:-][\w.-]*"$`) // a plain word has other uses too
	homes := map[string]string{}
	eachString(t, "internal/protocol", func(file, literal string) {
		if strings.HasPrefix(file, "internal/protocol/jsonkey/") {
			return // its strings are pieces of JSON's syntax, not names
		}
		if name.MatchString(literal) && strings.Trim(literal, `".:-`) != "" {
			homes[literal] = file
		}
	})
	for _, dir := range []string{"client", "cmd", "internal", "replication", "server"} {
		eachString(t, dir, func(file, literal string) {
			if home, shared := homes[literal]; shared && home != file {
				t.Errorf("%s spells out %s: take it from %s", file, literal, home)
			}
		})
	}
}
