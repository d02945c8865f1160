package schemacopy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// Export returns a dump as lines of JSON: the last id, each subject's settings, and each version.
func Export(d *schemas.Dump) (lines []schemas.Entry) {
	lines = append(lines, schemas.Entry{LastID: d.LastID, Settings: d.Settings[""].With(nil)})
	for _, subject := range slices.Sorted(maps.Keys(d.Settings)) {
		if subject != "" {
			lines = append(lines, settingsEntry(subject, d.Settings[subject]))
		}
	}
	for _, v := range newSide(d).ordered {
		lines = append(lines, schemas.Entry{Version: v})
	}
	return lines
}

const whiteSpace = " \t\r\n"

// listLimit is where Confluent's registry by default ends its response to GET /schemas, without saying so.
const listLimit = 1000

var mayBeCut = fmt.Sprintf("the array has exactly %d versions, which is where Confluent's registry cuts GET /schemas; to get all, import from its URL", listLimit)

var errNoEntry = errors.New(`want an object with "subject", "version", "id" and "schema", or with "settings"`)

// ParseExport is the inverse of [Export]. It also takes the entries in one array, as a registry
// responds to GET /schemas.
func ParseExport(text string) (Source, error) {
	r := exportReader{
		text:    text,
		inArray: strings.HasPrefix(strings.TrimLeft(text, whiteSpace), "["),
		decoder: json.NewDecoder(strings.NewReader(text)),
		dump:    &schemas.Dump{Settings: map[string]schemas.Settings{}},
		seen:    map[schemas.Place]schemas.Version{},
	}
	if err := r.readAll(); err != nil {
		return Source{}, fmt.Errorf("line %d: %w", 1+strings.Count(text[:r.start], "\n"), err)
	}

	source := Source{Dump: r.dump}
	if r.inArray && len(r.dump.Versions) == listLimit {
		source.Notes = []string{mayBeCut}
	}
	return source, nil
}

type exportReader struct {
	text    string
	inArray bool
	decoder *json.Decoder
	start   int // where the entry begins that is being read
	dump    *schemas.Dump
	seen    map[schemas.Place]schemas.Version
}

func (r *exportReader) readAll() error {
	if r.inArray {
		_, _ = r.decoder.Token() // the bracket is there
	}

	for r.decoder.More() {
		if err := r.readEntry(); err != nil {
			return err
		}
	}

	r.start = int(r.decoder.InputOffset())
	rest := strings.Trim(r.text[r.start:], whiteSpace)
	switch {
	case r.inArray && rest == "":
		return io.ErrUnexpectedEOF
	case r.inArray && rest != "]", !r.inArray && rest != "":
		return fmt.Errorf("unexpected %.20q after the last entry", rest)
	}
	return nil
}

func (r *exportReader) readEntry() error {
	rest := strings.TrimLeft(r.text[r.decoder.InputOffset():], ","+whiteSpace)
	r.start = len(r.text) - len(rest)
	if rest == "" {
		return io.ErrUnexpectedEOF
	}

	var e schemas.Entry
	err := r.decoder.Decode(&e)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		path := strings.TrimRight(wrong.Field, ".0123456789") // without the index of an array's element
		field := path[strings.LastIndex(path, ".")+1:]
		return fmt.Errorf("%q cannot be this %.20s; versions and ids are numbers, and a schema's text goes into a string", field, wrong.Value)
	} else if ok {
		return errNoEntry
	} else if err != nil {
		return err
	}

	other, twice := r.seen[e.Place()]
	switch {
	case e.Schema == "" && e.Settings == nil:
		return errNoEntry
	case e.Schema == "":
		r.dump.Settings[e.Subject] = e.Settings
		r.dump.LastID = max(r.dump.LastID, e.LastID)
	case twice && !reflect.DeepEqual(other, e.Version):
		return fmt.Errorf("%s is there twice, and differs", e.Version)
	default:
		r.dump.Versions = append(r.dump.Versions, e.Version)
		r.seen[e.Place()] = e.Version
	}
	return nil
}
