package schemacopy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rules"
)

// Read returns a cluster's own registry, as of one time.
func Read(ctx context.Context, from schemaclient.Client) (*schemas.Dump, error) {
	d, err := schemaclient.Get[schemas.Dump](ctx, from, schemas.DumpPath+"?meanings=true")
	if d.Meanings == nil {
		d.Meanings = map[int32]schemas.Meaning{}
	}
	return &d, err
}

// ReadOther reads any registry by Confluent's API: the selected subjects, and those that they refer to.
func ReadOther(ctx context.Context, from schemaclient.Client, selection Selection) (Source, error) {
	listed, err := listAll[string](ctx, from, "/subjects?deleted=true")
	if err != nil {
		return Source{}, err
	}

	// Millrace has a route that gives all at one time, with the settings of subjects without versions.
	if d, err := schemaclient.Get[schemas.Dump](ctx, from, schemas.DumpPath); err == nil && d.Versions != nil && d.Settings != nil {
		return Source{Dump: &d}, nil
	}

	s := selection.compile()
	r := otherReader{from: from, asked: map[string]bool{}}
	r.Dump = &schemas.Dump{Settings: map[string]schemas.Settings{}}
	for next := s.toRead(listed); len(next) > 0; next = r.referencedAndUnread(s.prefix) {
		if err := r.readSubjects(ctx, next); err != nil {
			return Source{}, err
		}
	}

	r.Listed = listed
	r.readLastID(ctx)
	maps.DeleteFunc(r.Dump.Settings[""], func(key, value string) bool { return value == schemas.Choices[key][0] })
	return r.Source, nil
}

// toRead returns the names to ask a registry for: those of the global settings, and the selected subjects.
func (s selector) toRead(listed []string) []string {
	names := []string{"", s.prefix}
	for _, subject := range listed {
		if s.takes(subject) {
			names = append(names, subject)
		}
	}

	// Confluent's API lists no subject that has only settings, so it is found only by its name.
	for _, pattern := range s.Subjects {
		if !rules.HasWildcard(pattern) && s.takes(s.prefix+pattern) {
			names = append(names, s.prefix+pattern)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// otherReader collects a Source from a registry, subject by subject.
type otherReader struct {
	Source
	from  schemaclient.Client
	asked map[string]bool
}

// subjectRead is what a registry has said about one subject.
type subjectRead struct {
	config   schemas.Config
	versions []schemas.Version
	refused  []Omission
}

func (r *otherReader) readSubjects(ctx context.Context, subjects []string) error {
	results := make([]subjectRead, len(subjects))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(8)
	for i, subject := range subjects {
		r.asked[subject] = true
		group.Go(func() (err error) {
			results[i], err = readSubject(ctx, r.from, subject)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}

	for i, subject := range subjects {
		r.add(subject, results[i])
	}
	return nil
}

// readSubject fails only if the registry cannot be used at all. It lists what the registry refuses for
// this subject alone.
func readSubject(ctx context.Context, from schemaclient.Client, subject string) (read subjectRead, _ error) {
	refuse := func(part string, err error, remedy string) {
		reason := fmt.Sprintf("the source refuses the request: %.300v; %s", err, remedy)
		read.refused = append(read.refused, Omission{Subject: subject, Part: part, Reason: reason})
	}

	if _, name := splitContext(subject); name != "" {
		versions, err := readVersions(ctx, from, subject)
		if isRefusal(err) {
			refuse(wholeSubject, err, "import again once it answers")
			return read, nil
		}
		if err != nil {
			return read, fmt.Errorf("%s: %w", nameOf(subject), err)
		}
		read.versions = versions
	}

	config, err := readConfig(ctx, from, subject)
	if isRefusal(err) {
		refuse("settings", err, "a later import keeps the settings of what is here by then, so set them with: millrace schema config")
		return read, nil
	}
	if err != nil {
		return read, fmt.Errorf("%s: %w", nameOf(subject), err)
	}
	read.config = config
	return read, nil
}

// isRefusal reports an error that concerns one subject: a missing right, or a schema that the source
// itself fails on.
func isRefusal(err error) bool {
	return schemas.Has(err, http.StatusForbidden, http.StatusNotFound, http.StatusUnprocessableEntity, http.StatusInternalServerError)
}

func (r *otherReader) add(subject string, read subjectRead) {
	r.LeftOut = append(r.LeftOut, read.refused...)
	r.Dump.Versions = append(r.Dump.Versions, read.versions...)

	unsupported := read.config.Unsupported()
	if settings := read.config.Supported(); len(settings)+len(unsupported) > 0 {
		r.Dump.Settings[subject] = settings
	}
	for _, name := range unsupported {
		r.LeftOut = append(r.LeftOut, Omission{Subject: subject, Part: name, Reason: "Millrace has no such setting"})
	}
}

// referencedAndUnread returns the subjects of a context that the versions so far refer to.
func (r *otherReader) referencedAndUnread(contextPrefix string) []string {
	subjects := map[string]bool{}
	for _, v := range r.Dump.Versions {
		for _, reference := range v.References {
			prefix, name := splitContext(reference.Subject)
			if (prefix == "" || prefix == contextPrefix) && !r.asked[contextPrefix+name] {
				subjects[contextPrefix+name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(subjects))
}

// readLastID asks for the source's highest id, which may be that of a subject that was not read. Not
// every registry tells it, and the gap above the ids that were read then has to do.
func (r *otherReader) readLastID(ctx context.Context) {
	if len(r.Dump.Versions) == 0 {
		return
	}

	type response struct {
		MaxID int32 `json:"maxId"`
	}
	v := r.Dump.Versions[0]
	target := schemaclient.Path("schemas", "ids", v.ID) + "?fetchMaxId=true&subject=" + url.QueryEscape(v.Subject)
	if highest, err := schemaclient.Get[response](ctx, r.from, target); err == nil {
		r.Dump.LastID = highest.MaxID
	}
}

// listAll asks for further pages until one has nothing new, since a registry may cut its lists.
func listAll[T cmp.Ordered](ctx context.Context, from schemaclient.Client, target string) (all []T, _ error) {
	for {
		before := len(all)
		page, err := schemaclient.Get[[]T](ctx, from, fmt.Sprint(target, "&offset=", before))
		if all = slices.Compact(slices.Sorted(slices.Values(append(all, page...)))); len(all) == before {
			if schemas.Has(err, schemas.SubjectNotFound) {
				err = nil
			}
			return all, err
		}
	}
}

func readConfig(ctx context.Context, from schemaclient.Client, subject string) (schemas.Config, error) {
	var both [2]schemas.Config
	for i, root := range []string{"config", "mode"} {
		var err error
		both[i], err = schemaclient.Get[schemas.Config](ctx, from, strings.TrimSuffix(schemaclient.Path(root, subject), "/"))
		if err != nil && !schemas.Has(err, http.StatusNotFound, http.StatusMethodNotAllowed) {
			return schemas.Config{}, err
		}
	}
	both[0].Mode = both[1].Mode
	return both[0], nil
}

func readVersions(ctx context.Context, from schemaclient.Client, subject string) (all []schemas.Version, _ error) {
	list := schemaclient.Path("subjects", subject, "versions") + "?deleted="
	numbers, err := listAll[int32](ctx, from, list+"true")
	live, badLive := listAll[int32](ctx, from, list+"false")
	for _, number := range numbers {
		v, err := from.Version(ctx, subject, number)
		if err != nil {
			return nil, err
		}
		v.Subject, v.Deleted = subject, !slices.Contains(live, number)
		all = append(all, v)
	}
	return all, cmp.Or(err, badLive)
}
