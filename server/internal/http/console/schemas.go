package console

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/server/internal/http/web"
)

func (p *page) registry() schemaclient.Client { return p.Server.Gateway.Registry(p.Subject) }

func typeName(schemaType string) string {
	return map[string]string{schemas.Avro: "Avro", schemas.Protobuf: "Protobuf", schemas.JSON: "JSON Schema"}[schemaType]
}

func schemasPage(p *page) error {
	p.Title = "Schemas"
	p.Buttons = []link{{Text: "Register schema", Href: "register-schema", Class: "primary"}} // the right depends on the subject
	all, err := p.registry().Subjects(p.ctx, "")
	if err != nil {
		return err
	}
	t := newTable("", "Subject", "Type", ">Versions", ">Latest id?", "Compatibility?", "Mode?")
	t.Empty = empty{Title: "No schemas yet", Text: "Give a serializer " + p.Origin() + " as its schema.registry.url, or run: millrace schema register"}
	passes := p.addFilter(t, "Subject")
	for _, s := range paged(p, t, slices.DeleteFunc(all, func(s schemaclient.Subject) bool { return !passes(s.Name) })) {
		versions := cell{Text: count(len(s.Versions))}
		if len(s.Versions) == 0 {
			versions = badge("Deleted", neutral)
		}
		t.add(named(s.Name, to("schema", "subject", s.Name)), typeName(s.Type), versions, s.ID, s.Compatibility, s.Mode)
	}
	p.add(t)
	return nil
}

// chosenVersion returns the version that the query names by id, or by subject and number.
func (p *page) chosenVersion() (v schemas.Version, s schemaclient.Subject, err error) {
	v.Subject = p.query.Get("subject")
	id, badID := number[int32]("id", p.query.Get("id"))
	v.Version, err = number[int32]("version", p.query.Get("version"))
	if err = cmp.Or(badID, err); err == nil && id > 0 {
		v, err = p.registry().Named(p.ctx, schemas.Name{ID: id}, "?subject="+url.QueryEscape(v.Subject))
	}
	if err != nil {
		return v, s, err
	}
	all, err := p.registry().Subjects(p.ctx, v.Subject)
	if len(all) == 0 || all[0].Name != v.Subject {
		return v, s, cmp.Or[error](err, web.Errorf(http.StatusNotFound, "subject %.80q does not exist, or you may not describe it", v.Subject))
	}
	if s = all[0]; v.Version == schemas.Latest && len(s.Versions) == 0 {
		v.Version = slices.Max(s.Deleted)
	}
	v, err = p.registry().WithUnchecked().Version(p.ctx, v.Subject, v.Version)
	return v, s, err
}

func schemaPage(p *page) error {
	p.Title, p.Crumbs = "Schema", []link{{Text: "Schemas", Href: "schemas"}}
	v, s, err := p.chosenVersion()
	if err != nil {
		return err
	}
	p.Title, p.Subtitle = s.Name, fmt.Sprintf("Version %d · id %d · %s · %s · %s", v.Version, v.ID, typeName(v.Type()), s.Compatibility, s.Mode)
	p.Buttons = p.schemaButtons(v, s)
	if v.Deleted {
		p.add(notice{Tone: neutral, Title: "This version is deleted", Text: "Records that name it can still be read."})
	}
	if len(v.Unchecked) > 0 {
		p.add(notice{Tone: warn, Title: "Not all of this schema is checked", Text: strings.Join(v.Unchecked, "; ")})
	}
	if err := p.addChanges(v, s); err != nil {
		return err
	}
	p.add(snippet{fmt.Sprint("Version ", v.Version), v.Readable()})
	if len(v.References) > 0 {
		t := newTable("References", "Name", "Subject", ">Version")
		for _, r := range v.References {
			t.add(r.Name, named(r.Subject, to("schema", "subject", r.Subject, "version", r.Version)), r.Version)
		}
		p.add(t)
	}
	return nil
}

// changes is a block: the lines of a unified diff.
type changes struct {
	Title string
	Lines []token
}

// addChanges compares a version with the one that the query names, or else with the one before it.
func (p *page) addChanges(v schemas.Version, s schemaclient.Subject) error {
	other, err := number[int32]("against", p.query.Get("against"))
	all := slices.Sorted(slices.Values(slices.Concat(s.Versions, s.Deleted)))
	if err != nil || len(all) < 2 {
		return err
	}
	var choices []option
	for _, n := range slices.Backward(all) {
		choices = append(choices, option{fmt.Sprint(n), fmt.Sprint("Version ", n)})
		if other < 0 && n < v.Version {
			other = n
		}
	}
	p.query.Set("subject", v.Subject)
	p.query.Set("version", fmt.Sprint(v.Version))
	p.add(p.queryForm("Show", field{Name: "subject", Kind: "hidden"}, field{Name: "version", Label: "Version", Options: choices},
		field{Name: "against", Label: "Compared with", Options: append(options("", "The one before"), choices...)}))
	if other < 0 {
		return nil
	}
	before, err := p.registry().Version(p.ctx, v.Subject, other)
	if err == nil {
		p.add(changes{fmt.Sprintf("Changes from version %d to %d", other, v.Version), difference(before, v)})
	}
	return err
}

func difference(before, after schemas.Version) (all []token) {
	const header, maxLines = "--- a\n+++ b\n", 2000
	text := func(v schemas.Version) (references string) {
		for _, r := range v.References {
			references += fmt.Sprintf("reference %q: subject %q, version %d\n", r.Name, r.Subject, r.Version)
		}
		return references + v.Readable()
	}
	for line := range strings.Lines(strings.TrimPrefix(udiff.Unified("a", "b", text(before), text(after)), header)) {
		if len(all) == maxLines {
			return append(all, token{"absent", "There are more changes than a page shows."})
		}
		all = append(all, token{map[byte]string{'+': "changed good", '-': "changed bad", '@': "absent"}[line[0]], line})
	}
	if all == nil {
		return []token{{"absent", "None"}}
	}
	return all
}

// decoder returns nil if the user has asked for raw bytes.
func (p *page) decoder() *schemacodec.Decoder {
	if p.query.Get("raw") != "" {
		return nil
	}
	return p.Server.Gateway.AutomaticDecoder(p.Subject)
}

// Schemas links to those with which the record was decoded.
func (r recordRow) Schemas() (all []link) {
	for _, part := range schemas.Parts {
		if id := r.SchemaIDs[part]; id != 0 {
			all = append(all, link{Text: fmt.Sprintf("Id %d, for the %s", id, part), Href: to("schema", "id", id, "subject", part.Subject(r.Topic))})
		}
	}
	return all
}

// schemaFields lets the user choose among the versions of a topic's subjects, if it has any. The latest
// is the default, unless a record without a schema is being edited.
func (p *page) schemaFields(topic string, editing bool) (fields []field) {
	registry := p.config.Cluster.View().Registry() // who may write to a topic may describe its subjects
	for _, part := range schemas.Parts {
		f, protobuf := field{Name: part.String() + "-schema", Label: "Schema of the " + part.String(), Help: "With a schema, write the " + part.String() + " as JSON."}, false
		for _, v := range slices.Backward(registry.Subject(part.Subject(topic)).Versions) {
			if !v.Deleted {
				f.Options = append(f.Options, option{fmt.Sprint(v.ID), fmt.Sprintf("%s, version %d", part.Subject(topic), v.Number)})
				protobuf = protobuf || registry.Schema(v.ID).Type == schemas.Protobuf
			}
		}
		if !editing && len(f.Options) > 0 {
			f.Value = f.Options[0].Value
		}
		if len(f.Options) > 0 {
			f.Options = append(f.Options, option{"", "None: store it as it is"})
			fields = append(fields, f)
		}
		if protobuf && part == schemas.Value {
			fields = append(fields, field{Name: "message", Label: "Protobuf message", Placeholder: "The first"})
		}
	}
	return fields
}

// offerRaw adds the button that switches between decoded and raw records, where they differ.
func (p *page) offerRaw(rows ...recordRow) {
	if p.decoder() == nil {
		p.Buttons = slices.Insert(p.Buttons, 0, link{Text: "Decode", Href: p.with("raw", "")})
	} else if slices.ContainsFunc(rows, func(r recordRow) bool { return r.Schemas() != nil }) {
		p.Buttons = slices.Insert(p.Buttons, 0, link{Text: "Show raw bytes", Href: p.with("raw", 1)})
	}
}

// useSchemas has a batch encoded as the form says, and returns the flags for the same.
func (p *page) useSchemas(batch *web.Batch) ([]any, error) {
	choice := schemacodec.Choice{Key: p.word("key-schema"), Value: p.word("value-schema"), Message: p.word("message")}
	if p.word("as") == "base64" { // that value is encoded already
		choice.Value = ""
	}
	return given("--schema", choice.Value, "--key-schema", choice.Key, "--message", choice.Message), batch.UseSchemas(choice, false)
}
