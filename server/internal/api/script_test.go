package api

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// The scripts in testdata/apis are dialogues with the broker of scene_test.go:
//
//	# what the next request is about
//	> Group: g, Topics: {Topic: t}     a request, in the version that is played
//	> Heartbeat Group: g               one of another API, in its newest version
//	< ErrorCode: UNKNOWN_MEMBER_ID     what its response has; there may be several such lines
//	= took 2s                          something that is done to the broker or seen of it: scene.act
//	unused >Rack <Brokers: why         fields of request (>) and response (<) that do nothing
//
// A line may begin with the versions that it is for (3, 3-5, 3+); a response is skipped with
// its request. An indented line continues the one before. Fields are YAML, with kmsg's names; those
// that a version lacks are left out. A list of one needs no brackets. A topic id is written as the
// topic's name, records as key=value. In responses, "~text" is what contains that text, and $name is
// any value the first time and the same from then on, also in requests. A request without a "<"
// must be served without an error, and so must every struct of which no ErrorCode is expected.

type apiScript struct {
	api    *row
	steps  []scriptStep
	unused []*unusedField
}

type scriptStep struct {
	where, about, versions string
	verb, text             string
	other                  *row // of a request that is not the script's own
	fields                 *yaml.Node
}

type unusedField struct {
	versions, field string
	found           bool
}

var scriptLine = regexp.MustCompile(`^(?:([0-9+-]+) )?(#|>|<|=|unused)(?: (.*))?$`)

func readScript(t *testing.T, api *row) *apiScript {
	name := fmt.Sprintf("testdata/apis/%02d.txt", api.key)
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	// There are no quotas, so no client is ever throttled.
	s := &apiScript{api: api, unused: []*unusedField{{versions: "0+", field: "<ThrottleMillis", found: true}}}
	lines, about := strings.Split(string(data), "\n"), ""
	for i := 0; i < len(lines); i++ {
		line, where := lines[i], fmt.Sprintf("%s:%d", name, i+1)
		for ; i+1 < len(lines) && strings.HasPrefix(lines[i+1], " "); i++ {
			line += lines[i+1]
		}
		parts := scriptLine.FindStringSubmatch(line)
		switch {
		case line == "":
		case parts == nil:
			t.Fatalf("%s cannot be read", where)
		case parts[2] == "#":
			about = parts[3]
		default:
			if err := s.add(scriptStep{where: where, about: about, versions: cmp.Or(parts[1], "0+"), verb: parts[2], text: parts[3]}); err != nil {
				t.Fatalf("%s: %v", where, err)
			}
		}
	}
	return s
}

func (s *apiScript) add(step scriptStep) error {
	switch step.verb {
	case "unused":
		fields, reason, _ := strings.Cut(step.text, ": ")
		if reason == "" {
			return fmt.Errorf("no reason why %s do nothing", fields)
		}
		for field := range strings.FieldsSeq(fields) {
			s.unused = append(s.unused, &unusedField{versions: step.versions, field: field})
		}
		return nil
	case ">", "<":
		name, rest, _ := strings.Cut(step.text, " ")
		if i := slices.IndexFunc(apis, func(a row) bool { return a.name == name }); i >= 0 {
			step.other, step.text = &apis[i], rest
		}
		var document yaml.Node
		if err := yaml.Unmarshal([]byte("{"+step.text+"}"), &document); err != nil {
			return err
		}
		step.fields = document.Content[0]
	}
	s.steps = append(s.steps, step)
	return nil
}

func (s *apiScript) isUnused(field string, version int16) bool {
	for _, u := range s.unused {
		if inVersions(u.versions, version) && isWithin(field, u.field) {
			u.found = true
			return true
		}
	}
	return false
}

// versionRange reads versions as Kafka's schemas write them; anything else is none.
func versionRange(versions string) (low, high int16) {
	switch n, _ := fmt.Sscanf(versions, "%d-%d", &low, &high); {
	case n == 0:
		return 0, -1
	case strings.HasSuffix(versions, "+"):
		return low, math.MaxInt16
	}
	return low, max(low, high)
}

func inVersions(versions string, version int16) bool {
	low, high := versionRange(versions)
	return low <= version && version <= high
}

// elementsOf are the elements of a list, which needs no brackets for one.
func elementsOf(n *yaml.Node) []*yaml.Node {
	if n.Kind == yaml.SequenceNode {
		return n.Content
	}
	return []*yaml.Node{n}
}

// fieldNamed is a field that a script names.
func (s *scene) fieldNamed(v reflect.Value, name string) reflect.Value {
	f := v.FieldByName(name)
	if !f.IsValid() {
		s.t.Fatalf("%s has no field %q", v.Type(), name)
	}
	return f
}

// write puts what a script says into the field of a request that has this name.
func (s *scene) write(v reflect.Value, name string, n *yaml.Node) {
	text := cmp.Or(s.variables[n.Value], n.Value)
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(blankOf(v.Type().Elem()).Addr())
		s.write(v.Elem(), name, n)
	case v.Kind() == reflect.Struct:
		for pair := range slices.Chunk(n.Content, 2) {
			s.write(s.fieldNamed(v, pair[0].Value), pair[0].Value, pair[1])
		}
	case name == "TopicID":
		v.Set(reflect.ValueOf(s.topicID(text)))
	case name == "Records" && text == "transactional": // the next batch of the scene's open transaction
		v.SetBytes(apitest.TransactionalBatch(8, 3, 10, "more"))
	case name == "Records" && strings.Contains(text, "="):
		v.SetBytes(scriptBatch(text, time.Now().UnixMilli()))
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes([]byte(text))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 0, 1))
		for i, element := range elementsOf(n) {
			v.Set(reflect.Append(v, blankOf(v.Type().Elem())))
			s.write(v.Index(i), name, element)
		}
	case v.Kind() == reflect.String:
		v.SetString(text)
	default:
		if _, err := fmt.Sscan(text, v.Addr().Interface()); err != nil {
			s.t.Fatalf("%s: %v", name, err)
		}
	}
}

// scriptBatch is a batch of records that are written as "key=value =value".
func scriptBatch(text string, timestamp int64) []byte {
	var records []segment.Record
	for word := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(word, "=")
		records = append(records, segment.Record{Timestamp: timestamp, Key: append([]byte(nil), key...), Value: []byte(value)})
	}
	return segment.Build(records, segment.BuildOptions{})
}

// show is a value of a response as scripts write it.
func (s *scene) show(v reflect.Value, path string) string {
	switch {
	case v.Kind() == reflect.Pointer && v.IsNil(), v.Kind() == reflect.Array && v.IsZero():
		return ""
	case v.Kind() == reflect.Pointer:
		return s.show(v.Elem(), path)
	case strings.HasSuffix(path, "ErrorCode") && v.Int() != 0:
		return kerr.TypedErrorForCode(int16(v.Int())).Message
	case strings.HasSuffix(path, "TopicID"):
		return s.topicNames[v.Interface().([16]byte)]
	case strings.HasSuffix(path, "RecordBatches"):
		return s.showRecords(v.Bytes())
	case v.Type() == reflect.TypeFor[[]byte]():
		return string(v.Bytes())
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10)
	}
	return fmt.Sprint(v)
}

func (s *scene) showRecords(frames []byte) string {
	var words []string
	for len(frames) > 0 {
		h, _ := segment.DecodeHeader(frames) // Records says what is wrong with it
		records, err := segment.Records(frames[:h.FrameSize()], 1<<20)
		if err != nil {
			s.t.Fatal(err)
		}
		for _, r := range records {
			words = append(words, fmt.Sprintf("%s=%s", r.Key, r.Value))
		}
		frames = frames[h.FrameSize():]
	}
	return strings.Join(words, " ")
}

// expect compares a part of the last response with what a script says. A list that ends with "..."
// has the elements before that among others.
func (s *scene) expect(v, standard reflect.Value, path string, n *yaml.Node) error {
	switch {
	case v.Kind() == reflect.Struct:
		return s.expectStruct(v, path+".", n)
	case v.Kind() == reflect.Pointer && !v.IsNil() && n.Kind == yaml.MappingNode:
		return s.expectStruct(v.Elem(), path+".", n)
	case v.Kind() == reflect.Slice && v.Type() != reflect.TypeFor[[]byte]():
		return s.expectList(v, path, elementsOf(n))
	}
	got := s.show(v, path)
	if _, bound := s.variables[n.Value]; !bound && strings.HasPrefix(n.Value, "$") && !v.IsZero() {
		s.variables[n.Value] = got
	}
	want := cmp.Or(s.variables[n.Value], n.Value)
	if part, loose := strings.CutPrefix(want, "~"); n.Kind != yaml.ScalarNode || got != want && !(loose && strings.Contains(got, part)) {
		return fmt.Errorf("%s is %q, want %q", path, got, want)
	}
	if got != s.show(standard, path) {
		s.matched = append(s.matched, path)
	}
	return nil
}

func (s *scene) expectList(v reflect.Value, path string, want []*yaml.Node) error {
	among := len(want) > 0 && want[len(want)-1].Value == "..."
	if among {
		want = want[:len(want)-1]
	} else if v.Len() != len(want) {
		return fmt.Errorf("%s has %d elements, want %d: %+v", path, v.Len(), len(want), v)
	}
	for i := 0; i < v.Len() && len(want) > 0; i++ {
		before := len(s.matched)
		if err := s.expect(v.Index(i), reflect.Zero(v.Type().Elem()), path, want[0]); err == nil {
			want = want[1:]
		} else if s.matched = s.matched[:before]; !among {
			return fmt.Errorf("element %d: %w", i, err)
		}
	}
	if len(want) > 0 {
		return fmt.Errorf("%s lacks %d elements: %+v", path, len(want), v)
	}
	return nil
}

func (s *scene) expectStruct(v reflect.Value, prefix string, n *yaml.Node) error {
	standard, failed := blankOf(v.Type()), s.errorIn(v)
	for pair := range slices.Chunk(n.Content, 2) {
		name := pair[0].Value
		f, path := s.fieldNamed(v, name), prefix+name
		if name == "ErrorCode" {
			failed = ""
		}
		if !slices.ContainsFunc(s.onWire, func(field string) bool { return isWithin(field, path) }) {
			continue
		}
		if err := s.expect(f, standard.FieldByName(name), path, pair[1]); err != nil {
			return fmt.Errorf("%w %s", err, s.errorIn(v))
		}
	}
	if failed != "" {
		return fmt.Errorf("%sErrorCode is %s", prefix, failed)
	}
	return nil
}

// errorIn is the error that a struct has, if any.
func (s *scene) errorIn(v reflect.Value) string {
	if code := v.FieldByName("ErrorCode"); code.IsValid() && !code.IsZero() {
		return s.show(code, "ErrorCode")
	}
	return ""
}

// errorsIn are all codes and messages of a response.
func (s *scene) errorsIn(response kmsg.Response) (all []string) {
	eachField(reflect.ValueOf(response), "", func(path string, field, _ reflect.Value) {
		if (strings.HasSuffix(path, "ErrorCode") || strings.HasSuffix(path, "ErrorMessage")) && !field.IsZero() {
			all = append(all, s.show(field, path))
		}
	})
	return slices.Compact(all)
}
