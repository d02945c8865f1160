// Package faults has a story for each fault that real processes can show. make chaos plays them.
//
// A file's name begins with the fault's id. The stories in long are played only when they are named.
// docs/internals/fault-tests.md says which tests have the other faults.
package faults

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testing/stories/story"
)

//go:embed *.story long/*.story
var files embed.FS

// A Fault is one file.
type Fault struct {
	// ID is such as N1, and Name such as N1-isolated-leader.
	ID, Name string
	Story    story.Story
	IsLong   bool
}

// All returns all faults, by name.
func All() ([]Fault, error) {
	short, _ := fs.Glob(files, "*.story") // Only a malformed pattern is an error.
	long, _ := fs.Glob(files, "long/*.story")

	var all []Fault
	for _, file := range slices.Concat(short, long) {
		text, err := files.ReadFile(file)
		if err != nil {
			return nil, err
		}

		parsed, err := story.Parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}

		name := strings.TrimSuffix(path.Base(file), ".story")
		id, _, _ := strings.Cut(name, "-")
		all = append(all, Fault{ID: id, Name: name, Story: parsed, IsLong: slices.Contains(long, file)})
	}
	return all, nil
}

// Choose returns the faults of a list of ids such as "C1,N3". The empty list stands for all but the long ones.
func Choose(ids string) ([]Fault, error) {
	all, err := All()
	if err != nil {
		return nil, err
	}
	if ids == "" {
		return slices.DeleteFunc(all, func(f Fault) bool { return f.IsLong }), nil
	}

	var chosen []Fault
	for id := range strings.SplitSeq(ids, ",") {
		i := slices.IndexFunc(all, func(f Fault) bool { return strings.EqualFold(f.ID, strings.TrimSpace(id)) })
		if i < 0 {
			return nil, fmt.Errorf("the fault %q has no story in internal/testing/stories/faults", id)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}
