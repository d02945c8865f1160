package jsonschema

import (
	"errors"
	"strings"
)

const (
	// The library takes quadratic time in the number of subschemas.
	maxSubschemas = 10_000
	// The library copies the path of each value that violates the draft.
	maxLevels = 1_000_000

	// Some parts count as several subschemas, because the library compares paths in pairs, searches
	// all ids for each subschema, and copies its tables for each target outside the draft's keywords.
	pathBytesPerSubschema = 128
	idWeight              = 2
	targetWeight          = 8
)

var errComplex = errors.New("the schema and its references are too complex, at a limit of about " +
	`10,000 subschemas; share repeated parts under "definitions", and shorten long names`)

// size estimates the work of compiling documents before the library starts on them.
type size struct {
	subschemas, levels int
	targets            map[string]bool
}

func newSize() *size { return &size{targets: map[string]bool{}} }

func (s *size) add(value any, depth, pathBytes int) error {
	s.levels += depth
	s.subschemas += pathBytes / pathBytesPerSubschema
	switch value := value.(type) {
	case bool:
		s.subschemas++
	case []any:
		for _, item := range value {
			if err := s.add(item, depth+1, pathBytes); err != nil {
				return err
			}
		}
	case map[string]any:
		pathBytes += s.addObject(value)
		for key, item := range value {
			if err := s.add(item, depth+1, pathBytes+len(key)); err != nil {
				return err
			}
		}
	}
	if s.subschemas > maxSubschemas || s.levels > maxLevels {
		return errComplex
	}
	return nil
}

// addObject returns the length of the object's id, which the URLs below it can include.
func (s *size) addObject(object map[string]any) (idBytes int) {
	s.subschemas++
	for _, keyword := range []string{"$id", "id"} {
		if id, ok := object[keyword].(string); ok && !strings.HasPrefix(id, "#") {
			s.subschemas, idBytes = s.subschemas+idWeight, idBytes+len(id)
		}
	}
	for _, keyword := range []string{"$ref", "$dynamicRef", "$recursiveRef"} {
		target, ok := object[keyword].(string)
		isDefinition := strings.HasPrefix(target, "#/definitions/") && strings.Count(target, "/") == 2
		if ok && !isDefinition && !s.targets[target] {
			s.subschemas, s.targets[target] = s.subschemas+targetWeight, true
		}
	}
	return idBytes
}
