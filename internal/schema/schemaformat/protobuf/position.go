package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/frame"
)

// A payload names its message by a path of indexes. Each map field has a hidden nested message for its
// entries, and serializers disagree on whether that has an index. Nor does an id say where the maps
// stand among the nested messages. So beside n maps, index i means one of the declared messages i-n
// to i, and the bytes must decide.

// ErrAmbiguous reports a payload that two messages match, both of which its indexes can mean.
var ErrAmbiguous = errors.New("serializers disagree on the position of a message that is nested " +
	"beside a map field; declare the map after the nested messages, or move them to the top level")

var errNoMessage = errors.New("the message indexes name no message of the schema; the producer may " +
	"have another schema, or a serializer that writes them in reverse or not at all")

// resolution is what a payload's indexes and bytes say about its message.
type resolution struct {
	// messages are those that the bytes match. If they match none, it has all that the indexes can mean.
	messages []*message
	// mismatch is nil if the bytes match.
	mismatch error
}

// RecordName returns the full name of the payload's message.
func (s *Schema) RecordName(payload []byte) (string, error) {
	m, _, err := s.locate(payload)
	if err != nil {
		return "", err
	}
	return string(m.desc.FullName()), nil
}

// RecordNames returns the full name of each message that the payload can be.
func (s *Schema) RecordNames(payload []byte, b *core.Budget) ([]string, error) {
	path, body, err := frame.Indexes(payload)
	if err != nil {
		return nil, err
	}
	if m := s.certainMessage(path); m != nil {
		return []string{string(m.desc.FullName())}, nil
	}

	found, err := s.resolve(path, body, b)
	return namesOf(found.messages), err
}

func namesOf(messages []*message) (names []string) {
	for _, m := range messages {
		names = append(names, string(m.desc.FullName()))
	}
	return names
}

// locate returns the payload's message, and the bytes after the indexes.
func (s *Schema) locate(payload []byte) (*message, []byte, error) {
	path, body, err := frame.Indexes(payload)
	if err != nil {
		return nil, nil, err
	}
	if m := s.certainMessage(path); m != nil {
		return m, body, nil
	}

	budget := core.NewBudget()
	budget.Grant(payload)
	found, err := s.resolve(path, body, budget)
	switch {
	case err != nil:
		return nil, nil, err
	case len(found.messages) == 1:
		return found.messages[0], body, nil
	case found.mismatch != nil:
		return nil, nil, found.mismatch
	}
	return nil, nil, fmt.Errorf("the record can be %.500s: %w", strings.Join(namesOf(found.messages), " or "), ErrAmbiguous)
}

// certainMessage returns the message at a path that passes no map, and otherwise nil.
func (s *Schema) certainMessage(path []int) (m *message) {
	choices := s.top
	for _, i := range path {
		if i >= len(choices) || m != nil && len(m.nested) != len(m.declared) {
			return nil
		}
		m = choices[i]
		choices = m.nested
	}
	return m
}

// resolve finds the messages that a path can mean and that body matches.
func (s *Schema) resolve(path []int, body []byte, b *core.Budget) (resolution, error) {
	candidates := s.candidates(path)
	if len(candidates) == 0 {
		return resolution{}, errNoMessage
	}

	var matching []*message
	var firstMismatch error
	for _, m := range candidates {
		if !b.Spend(1) {
			return resolution{}, core.ErrVisits
		}

		err := s.match(m, body, b)
		switch {
		case err == nil:
			matching = append(matching, m)
		case errors.Is(err, core.ErrVisits):
			return resolution{}, err
		case firstMismatch == nil:
			firstMismatch = fmt.Errorf("as %s: %w", m.desc.FullName(), err)
		}
	}

	found := resolution{messages: matching}
	if len(matching) == 0 {
		found = resolution{messages: candidates, mismatch: firstMismatch}
	}
	if agreed := s.agreedMessage(path); slices.Contains(found.messages, agreed) {
		found.messages = []*message{agreed}
	}
	return found, nil
}

// candidates returns all messages that a path can mean, each before those declared earlier.
func (s *Schema) candidates(path []int) []*message {
	if path[0] >= len(s.top) {
		return nil
	}

	found := []*message{s.top[path[0]]}
	for _, index := range path[1:] {
		parents := found
		found = nil
		for _, parent := range parents {
			maps := len(parent.nested) - len(parent.declared)
			for i := min(index, len(parent.declared)-1); i >= max(index-maps, 0); i-- {
				found = append(found, parent.declared[i])
			}
		}
	}
	return found
}

// agreedMessage returns the message at a path if the schema's text has the same one there with and
// without the entries of maps, and otherwise nil.
func (s *Schema) agreedMessage(path []int) *message {
	m := s.top[path[0]]
	for _, i := range path[1:] {
		if i >= len(m.declared) || m.declared[i] != m.nested[i] {
			return nil
		}
		m = m.declared[i]
	}
	return m
}

// messageNamed returns the message with a full name, or with a unique end of one. The empty name
// means the first message.
func (s *Schema) messageNamed(name string) (*message, error) {
	if len(reexported(s.home)) > 1 {
		return nil, errors.New("the schema has no message, and several public imports; use the schema of one of them")
	}
	if name == "" && len(s.top) == 0 {
		return nil, errors.New("the schema has no message")
	}
	if name == "" {
		return s.top[0], nil
	}

	name = strings.TrimPrefix(name, ".")
	names := s.Messages()
	if slices.Contains(names, name) {
		return s.messages[protoreflect.FullName(name)], nil
	}

	found := slices.DeleteFunc(slices.Clone(names), func(full string) bool {
		return !strings.HasSuffix(full, "."+name)
	})
	if len(found) != 1 {
		return nil, fmt.Errorf("the schema has %d messages named %.200q; choose one of: %.500s",
			len(found), name, strings.Join(names, ", "))
	}
	return s.messages[protoreflect.FullName(found[0])], nil
}

// withIndexes returns the payload for the body of a message. It counts as Java's consumers do, without
// the entries of maps, unless the payload could then be read as another message.
func (s *Schema) withIndexes(m *message, body []byte) (payload []byte, err error) {
	for _, countEntries := range []bool{false, true} {
		payload = append(frame.AppendIndexes(nil, s.pathOf(m, countEntries)), body...)

		var read *message
		read, _, err = s.locate(payload)
		if read == m {
			return payload, nil
		}
	}
	if err == nil {
		err = ErrAmbiguous
	}
	return nil, err
}

// pathOf returns the indexes of a message.
func (s *Schema) pathOf(m *message, countEntries bool) []int {
	parent, isNested := m.desc.Parent().(protoreflect.MessageDescriptor)
	if !isNested {
		return []int{m.desc.Index()}
	}

	outer := s.messages[parent.FullName()]
	index := m.desc.Index()
	if !countEntries {
		index = slices.Index(outer.declared, m)
	}
	return append(s.pathOf(outer, countEntries), index)
}
