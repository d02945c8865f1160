package protobuf

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// maxLibraryBytes limits the JSON that the library encodes at once, since it needs a hundred times as
// much memory.
const maxLibraryBytes = 64 << 10

const timestampName = "google.protobuf.Timestamp"

var (
	errObject = errors.New("expected an object")
	errTwice  = errors.New("it is given twice; remove one")
)

// Encode returns the payload for a value in Protobuf's JSON mapping, or for what Decode returns. Fields
// and map entries are sorted, so a value has one payload.
func (s *Schema) Encode(text []byte, o core.Options) ([]byte, error) {
	m, err := s.messageNamed(o.Message)
	if err != nil {
		return nil, err
	}
	raw, err := core.NewRawJSON(text)
	if err != nil {
		return nil, err
	}

	e := s.newEncoder(raw, maxLibraryBytes)
	body, err := e.message(m, raw)
	if err != nil && strings.Contains(err.Error(), timestampName) {
		// The library reads only RFC 3339, so the other spellings need the value taken apart.
		e = s.newEncoder(raw, 0)
		body, err = e.message(m, raw)
	}
	if err != nil && o.Message == "" && len(s.top) > 1 {
		return nil, fmt.Errorf("as %s, the first of the schema's messages (--message names another): %w", m.desc.FullName(), err)
	}
	if err != nil {
		return nil, err
	}

	if !e.verbatim {
		budget := core.NewBudget()
		budget.Grant(body)
		if err := s.match(m, body, budget); err != nil {
			return nil, err
		}
	}
	return s.withIndexes(m, body)
}

// encoder leaves to the library each message that is small and in the plain mapping. It takes the others
// apart, and writes the same bytes as the library would, but for NaN.
type encoder struct {
	schema       *Schema
	budget       core.Budget
	libraryBytes int
	depth        int
	verbatim     bool // the JSON has spelled out bytes, which need not match the schema
}

func (s *Schema) newEncoder(raw core.RawJSON, libraryBytes int) *encoder {
	return &encoder{schema: s, budget: core.Budget{Visits: core.MaxSteps + len(raw)/2}, libraryBytes: libraryBytes}
}

// message returns the bytes of a message, without a tag or length.
func (e *encoder) message(m *message, raw core.RawJSON) ([]byte, error) {
	if len(raw) <= e.libraryBytes && isPlain(raw) {
		return e.byLibrary(m, raw)
	}

	e.depth++
	defer func() { e.depth-- }()
	if e.depth > core.MaxDepth {
		return nil, core.ErrDepth
	}
	if !e.budget.Spend(len(raw) / 64) {
		return nil, core.ErrElements
	}

	if m.form == formObject {
		return e.object(m, raw)
	}
	if fields, ok := onlyMember(raw, memberFields); ok {
		return e.object(m, fields)
	}
	switch m.form {
	case formWrapper:
		return e.field(nil, m.field(1), raw)
	case formValue:
		return e.valueForm(m, raw)
	case formAny:
		return e.anyForm(m, raw)
	}
	if m.desc.FullName() == timestampName {
		return e.timestamp(m, raw)
	}
	return e.byLibrary(m, raw)
}

// isPlain reports whether JSON has nothing spelled out, and no NaN, for which the library writes Go's.
func isPlain(raw core.RawJSON) bool {
	return !strings.Contains(string(raw), `"@`) && !strings.Contains(string(raw), `"NaN"`)
}

// timestamp returns a Timestamp in any of the usual spellings of a time with a zone.
func (e *encoder) timestamp(m *message, raw core.RawJSON) ([]byte, error) {
	if body, err := e.byLibrary(m, raw); err == nil {
		return body, nil
	}

	text, _ := raw.Text()
	at, ok := rules.ParseZoned(text)
	if !ok {
		return nil, errors.New(`expected a Timestamp with a time zone, such as "2030-01-31T09:00:00Z"`)
	}
	return e.byLibrary(m, core.RawJSON(core.AppendString(nil, at.UTC().Format(time.RFC3339Nano))))
}

func (e *encoder) byLibrary(m *message, raw core.RawJSON) ([]byte, error) {
	value := dynamicpb.NewMessage(m.desc)
	if err := (protojson.UnmarshalOptions{Resolver: e.schema.types}).Unmarshal([]byte(raw), value); err != nil {
		return nil, explainJSON(err)
	}

	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(value)
	if err != nil {
		return nil, explain(err)
	}
	return body, nil
}

// explainJSON drops the position from a library's error, since that counts within a part of the JSON.
func explainJSON(err error) error {
	return errors.New(jsonPosition.ReplaceAllString(explain(err).Error(), ""))
}

var jsonPosition = regexp.MustCompile(`^(syntax error )?\(line \d+:\d+\): `)

// onlyMember returns the value in an object that has just one member, of that name.
func onlyMember(raw core.RawJSON, name string) (found core.RawJSON, ok bool) {
	if !strings.HasPrefix(string(raw), `{"`+name+`":`) {
		return "", false
	}

	for _, value := range raw.Members() {
		if found != "" {
			return "", false
		}
		found = value
	}
	return found, true
}

func (e *encoder) valueForm(m *message, raw core.RawJSON) ([]byte, error) {
	const stringValue, structValue, listValue = 3, 5, 6

	_, isText := raw.Text()
	switch {
	case isText:
		return e.field(nil, m.field(stringValue), raw)
	case raw.IsObject():
		return e.field(nil, m.field(structValue), raw)
	case raw.IsArray():
		return e.field(nil, m.field(listValue), raw)
	}
	return e.byLibrary(m, raw)
}

// member is one member of a JSON object.
type member struct {
	name  string
	value core.RawJSON
}

func membersOf(raw core.RawJSON) (members []member, _ error) {
	if !raw.IsObject() {
		return nil, errObject
	}

	for name, value := range raw.Members() {
		members = append(members, member{name, value})
	}
	return members, nil
}

func (e *encoder) anyForm(m *message, raw core.RawJSON) ([]byte, error) {
	members, err := membersOf(raw)
	if err != nil || len(members) == 0 {
		return nil, err
	}

	at := slices.IndexFunc(members, func(m member) bool { return m.name == memberType })
	if at < 0 {
		return nil, fmt.Errorf("an Any needs %q", memberType)
	}
	url, _ := members[at].value.Text()
	if url == "" {
		return nil, core.InField(memberType, errors.New("expected the URL of a type"))
	}
	url = e.unescape(url)

	content, err := e.anyContent(url, slices.Delete(members, at, at+1))
	if err != nil {
		return nil, err
	}

	out := appendValue(nil, m.field(1), []byte(url))
	if len(content) > 0 {
		out = appendValue(out, m.field(2), content)
	}
	return out, nil
}

// anyContent returns the message in an Any, from the members beside its type.
func (e *encoder) anyContent(url string, members []member) ([]byte, error) {
	only := func(name string) bool { return len(members) == 1 && members[0].name == name }
	inner := e.schema.contentOf(url)
	switch {
	case only(memberBytes):
		data, err := parseBase64(members[0].value)
		return data, core.InField(memberBytes, err)
	case inner == nil:
		return nil, fmt.Errorf("the schema does not define or import the type %.200q; give the message "+
			"in base64 as %q", url, memberBytes)
	case inner.desc.FullName() == "google.protobuf.Empty" && only("value"):
		return e.message(inner, members[0].value)
	case inner.form == formObject:
		return e.members(inner, members)
	case only("value"):
		return e.message(inner, members[0].value)
	}
	return nil, fmt.Errorf(`an Any has a %s as its member "value", and no other member`, inner.desc.FullName())
}

func (e *encoder) object(m *message, raw core.RawJSON) ([]byte, error) {
	members, err := membersOf(raw)
	if err != nil {
		return nil, err
	}
	return e.members(m, members)
}

// assignment is the JSON for one field.
type assignment struct {
	field *field
	value core.RawJSON
}

// members returns the message that the members of an object describe.
func (e *encoder) members(m *message, members []member) (out []byte, err error) {
	var unknown []byte
	if at := slices.IndexFunc(members, func(m member) bool { return m.name == memberUnknown }); at >= 0 {
		unknown, err = parseBase64(members[at].value)
		if err != nil {
			return nil, core.InField(memberUnknown, err)
		}
		e.verbatim = true
		members = slices.Delete(members, at, at+1)
	}

	assignments, err := e.assign(m, members)
	if err != nil {
		return nil, err
	}
	if len(unknown) == 0 {
		// Bytes that are spelled out could hold a required field, or be no message at all.
		if err := checkRequired(m, assignments); err != nil {
			return nil, err
		}
	}

	for _, a := range assignments {
		out, err = e.field(out, a.field, a.value)
		if err != nil {
			return nil, core.InField(a.field.name, err)
		}
	}
	return append(out, unknown...), nil
}

// checkRequired names a required field that has no value.
func checkRequired(m *message, assignments []assignment) error {
	var set uint64
	for _, a := range assignments {
		set |= a.field.bit
	}
	return m.checkRequired(set)
}

// assign finds the field of each member, and returns those that are set, in wireOrder.
func (e *encoder) assign(m *message, members []member) ([]assignment, error) {
	var assignments []assignment
	given := map[*field]bool{}
	for _, member := range members {
		f := e.fieldNamed(m, member.name)
		if f == nil {
			return nil, fmt.Errorf("unknown field %.200q", member.name)
		}
		if given[f] {
			return nil, core.InField(f.name, errTwice)
		}

		given[f] = true
		if member.value != "null" || holdsNull(f) {
			assignments = append(assignments, assignment{f, member.value})
		}
	}

	slices.SortFunc(assignments, func(a, b assignment) int { return wireOrder(a.field, b.field) })
	for i := 1; i < len(assignments); i++ {
		oneof := assignments[i].field.oneof
		if oneof != nil && oneof == assignments[i-1].field.oneof {
			return nil, fmt.Errorf("oneof %s has two members; remove one", oneof.FullName())
		}
	}
	return assignments, nil
}

// holdsNull reports whether null is a value of a field. For others it means that they are not set.
func holdsNull(f *field) bool {
	return !f.repeated && (isNullValue(f.desc) || f.message != nil && f.message.form == formValue)
}

// fieldNamed returns the field with a name of the mapping or of the source, or nil.
func (e *encoder) fieldNamed(m *message, name string) *field {
	fields := m.desc.Fields()
	desc := fields.ByJSONName(name)
	if desc == nil {
		desc = fields.ByTextName(name)
	}
	if desc != nil {
		return m.field(desc.Number())
	}

	if !strings.HasPrefix(name, "[") || !strings.HasSuffix(name, "]") {
		return nil
	}
	extension, err := e.schema.types.FindExtensionByName(protoreflect.FullName(name[1 : len(name)-1]))
	if err != nil || extension.TypeDescriptor().ContainingMessage() != m.desc {
		return nil
	}
	return m.field(extension.TypeDescriptor().Number())
}

// field appends all occurrences of a field.
func (e *encoder) field(dst []byte, f *field, raw core.RawJSON) ([]byte, error) {
	if f.desc.IsMap() {
		return e.entries(dst, f, raw)
	}
	if f.repeated {
		return e.list(dst, f, raw)
	}

	data, err := e.single(f, raw)
	if err != nil {
		return nil, err
	}
	if !f.desc.HasPresence() && isZero(f, data) {
		return dst, nil
	}
	return appendValue(dst, f, data), nil
}

func isZero(f *field, data []byte) bool {
	if f.wire == protowire.BytesType {
		return len(data) == 0
	}
	return !slices.ContainsFunc(data, func(b byte) bool { return b != 0 })
}

// single returns one value of a field, without a tag or length.
func (e *encoder) single(f *field, raw core.RawJSON) ([]byte, error) {
	if f.message != nil {
		return e.message(f.message, raw)
	}

	value, err := parseScalar(f, raw)
	if err != nil {
		return nil, err
	}
	if text, isText := value.(string); isText {
		value = e.unescape(text)
	}
	return writeScalar(f, value), nil
}

func (e *encoder) unescape(text string) string {
	original := core.UnescapeText(text)
	if !utf8.ValidString(original) {
		e.verbatim = true
	}
	return original
}

// appendValue appends one value of a field with its tag.
func appendValue(dst []byte, f *field, data []byte) []byte {
	dst = protowire.AppendTag(dst, f.desc.Number(), f.wire)
	switch f.wire {
	case protowire.BytesType:
		return protowire.AppendBytes(dst, data)
	case protowire.StartGroupType:
		return protowire.AppendGroup(dst, f.desc.Number(), data)
	}
	return append(dst, data...)
}

func (e *encoder) list(dst []byte, f *field, raw core.RawJSON) ([]byte, error) {
	if !raw.IsArray() {
		return nil, errors.New("expected an array")
	}

	var packed []byte
	index := 0
	for item := range raw.Items() {
		data, err := e.single(f, item)
		if err != nil {
			return nil, core.InField(strconv.Itoa(index), err)
		}
		if f.desc.IsPacked() {
			packed = append(packed, data...)
		} else {
			dst = appendValue(dst, f, data)
		}
		index++
	}

	if len(packed) > 0 {
		dst = protowire.AppendTag(dst, f.desc.Number(), protowire.BytesType)
		dst = protowire.AppendBytes(dst, packed)
	}
	return dst, nil
}

// entries appends a map in the order of its keys.
func (e *encoder) entries(dst []byte, f *field, raw core.RawJSON) ([]byte, error) {
	if !raw.IsObject() {
		return nil, errObject
	}

	var sorted []entry
	for name, value := range raw.Members() {
		next, err := e.entry(f.message, name, value)
		if err != nil {
			return nil, core.InField(name, err)
		}
		sorted = append(sorted, next)
	}
	slices.SortFunc(sorted, func(a, b entry) int { return compareKeys(a.key, b.key) })

	for i, next := range sorted {
		if i > 0 && next.key == sorted[i-1].key {
			return nil, core.InField(fmt.Sprint(next.key), errTwice)
		}
		dst = appendValue(dst, f, next.data)
	}
	return dst, nil
}

func (e *encoder) entry(m *message, name string, raw core.RawJSON) (entry, error) {
	keyField := m.field(1)
	valueField := m.field(2)

	key, err := e.key(keyField, name)
	if err != nil {
		return entry{}, err
	}
	value, err := e.single(valueField, raw)
	if err != nil {
		return entry{}, err
	}

	data := appendValue(nil, keyField, writeScalar(keyField, key))
	return entry{key, appendValue(data, valueField, value)}, nil
}

// key returns the key of a map that a member's name stands for.
func (e *encoder) key(f *field, name string) (any, error) {
	switch {
	case f.desc.Kind() == protoreflect.StringKind:
		return e.unescape(name), nil
	case f.desc.Kind() == protoreflect.BoolKind && (name == "true" || name == "false"):
		return name == "true", nil
	}
	return parseScalar(f, core.RawJSON(core.AppendString(nil, name)))
}
