package schemacopy

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

type versions = []schemas.Version

// version returns a version whose schema is one of Avro's primitive types.
func version(subject string, number, id int32, avroType string) schemas.Version {
	return schemas.Version{Subject: subject, Version: number, ID: id, Schema: `"` + avroType + `"`}
}

func softDeleted(v schemas.Version) schemas.Version {
	v.Deleted = true
	return v
}

func referringTo(other, v schemas.Version) schemas.Version {
	v.References = []schemas.Reference{{Name: other.Subject, Subject: other.Subject, Version: other.Version}}
	return v
}

// registry describes one side of a copy.
type registry struct {
	has      versions
	removed  versions // deleted permanently
	settings map[string]schemas.Settings
	hidden   int
}

func (r registry) dump() *schemas.Dump {
	d := &schemas.Dump{Versions: slices.Clone(r.has), Settings: r.settings, Hidden: r.hidden, Meanings: map[int32]schemas.Meaning{}}
	for _, v := range slices.Concat(r.has, r.removed) {
		identity := sha256.Sum256([]byte(v.Schema))
		d.Meanings[v.ID] = schemas.Meaning{Identity: identity[:]}
		d.LastID = max(d.LastID, v.ID)
	}
	return d
}

// outcome plans a copy, and returns a line for each clash, or else for each step and note.
func outcome(source, target *schemas.Dump, o Options) (lines []string) {
	p := newPlanner(source, target, o)
	if err := p.plan(); err != nil {
		return p.clashes
	}

	for _, step := range p.steps {
		lines = append(lines, describeStep(step))
	}
	return append(lines, p.Notes...)
}

func describeStep(step schemas.Entry) string {
	place := fmt.Sprint(step.Subject, " ", step.Version.Version)
	switch {
	case step.LastID > 0:
		return "raise the last id"
	case step.Remove:
		return "remove " + place
	case step.Schema == "":
		return "set " + nameOf(step.Subject)
	case step.Deleted:
		return "write soft-deleted " + place
	}
	return "write " + place
}

func TestPlan(t *testing.T) {
	var (
		a1 = version("a", 1, 1, "int")
		a2 = version("a", 2, 2, "long")
		b1 = version("b", 1, 3, "string")

		restore  = Options{ForRecords: true, SameCluster: true}
		mirror   = Options{ForRecords: true, MirrorOf: "east"}
		mirrored = map[string]schemas.Settings{"a": {schemas.MirrorOf: "east"}}
	)

	for rule, c := range map[string]struct {
		options        Options
		source, target registry
		want           []string // a part of each line
	}{
		"a repeated copy does nothing": {
			source: registry{has: versions{a1, a2}},
			target: registry{has: versions{a1, a2}},
		},
		"ids are reserved first, and a version follows what it refers to": {
			source: registry{has: versions{referringTo(b1, a1), b1}},
			want:   []string{"raise the last id", "write b 1", "write a 1"},
		},
		"an id never changes its meaning": {
			source: registry{has: versions{a1}},
			target: registry{removed: versions{version("b", 1, 1, "string")}},
			want:   []string{"its id 1 is or was another schema in the target"},
		},
		"records may name an id that the source has deleted": {
			source: registry{removed: versions{a1}},
			target: registry{has: versions{version("b", 1, 1, "string")}},
			want:   []string{"id 1, which the source has deleted"},
		},
		"an import refuses a number that is taken": {
			source: registry{has: versions{a1}},
			target: registry{has: versions{version("a", 1, 9, "string")}},
			want:   []string{"it has id 1, and in the target 9"},
		},
		"a restore finds another number": {
			options: restore,
			source:  registry{has: versions{a1}},
			target:  registry{has: versions{version("a", 1, 9, "string")}},
			want:    []string{"write soft-deleted a 2", "its number is taken"},
		},
		"a restore says what stays soft-deleted": {
			options: restore,
			source:  registry{has: versions{a1}},
			target:  registry{has: versions{softDeleted(a1)}},
			want:    []string{"stays soft-deleted"},
		},
		"an import says where only one side has deleted": {
			source: registry{has: versions{a1, softDeleted(a2)}},
			target: registry{has: versions{softDeleted(a1), a2}},
			want:   []string{"stays soft-deleted", "stays live"},
		},
		"what was deleted permanently returns only for its records": {
			options: restore,
			source:  registry{has: versions{a1}},
			target:  registry{removed: versions{a1}},
			want:    []string{"write soft-deleted a 1", "was deleted permanently"},
		},
		"a partial restore keeps the latest version": {
			options: Options{ForRecords: true, Partial: true},
			source:  registry{has: versions{a1, a2}},
			target:  registry{has: versions{a1}},
			want:    []string{"raise the last id", "write soft-deleted a 2", "keeps its latest version"},
		},
		"a subject keeps its settings": {
			source: registry{has: versions{a1}, settings: map[string]schemas.Settings{"a": {schemas.Mode: "READONLY"}}},
			target: registry{has: versions{a1}},
			want:   []string{"the source has READONLY"},
		},
		"a mirror marks a new subject": {
			options: mirror,
			source:  registry{has: versions{a1}},
			want:    []string{"raise the last id", `set subject "a"`, "write a 1"},
		},
		"a mirror follows deletions only in its own subjects": {
			options: mirror,
			source:  registry{has: versions{softDeleted(a1)}},
			target:  registry{has: versions{a1, a2, b1}, settings: mirrored},
			want:    []string{"remove a 2", "write soft-deleted a 1"},
		},
		"a mirror keeps what the source may be hiding": {
			options: mirror,
			source:  registry{hidden: 1},
			target:  registry{has: versions{a1}, settings: mirrored},
			want:    []string{"subjects left out"},
		},
	} {
		got := outcome(c.source.dump(), c.target.dump(), c.options)
		if !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s:\n got %q\nwant %q", rule, got, c.want)
		}
	}
}
