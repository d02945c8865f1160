package wire

import (
	"strconv"
	"strings"
)

// kind is the wire type of a field.
type kind uint8

const (
	kindFixed  kind = iota // size bytes
	kindString             // int16 length, or compact; may be null
	kindBytes              // int32 length, or compact; may be null
	kindArray              // int32 count, or compact; elements are structs (with tags if flexible)
	kindPlain              // as kindArray, but elements are single values (never with tags)
	kindTag                // a known tagged field that is a struct
	kindMaybe              // a struct after one byte, which is -1 if the struct is null
)

// field describes one field of a request body.
type field struct {
	kind     kind
	size     int           // of a kindFixed
	tag      uint32        // of a kindTag
	from, to int16         // the versions that have it: from <= version < to; to 0 means no end
	fields   requestSchema // of a struct, or of an array's elements
}

// requestSchema lists the fields of a request body, or of a struct in it, in wire order. It serves
// the scan only: kmsg does the decoding.
type requestSchema []field

// text is a string. The scan need not know whether it is nullable.
var text = field{kind: kindString}

// blob is a byte array, nullable or not.
var blob = field{kind: kindBytes}

// num is a fixed-size value of n bytes.
func num(n int) field { return field{kind: kindFixed, size: n} }

// array is an array of structs.
func array(fields ...field) field { return field{kind: kindArray, fields: fields} }

// plain is an array of single values.
func plain(of field) field { return field{kind: kindPlain, fields: requestSchema{of}} }

// optional is a struct that may be null.
func optional(fields ...field) field { return field{kind: kindMaybe, fields: fields} }

// tagged is a struct in a tagged field. Tagged fields that are single values need no description.
func tagged(tag uint32, fields ...field) field { return field{kind: kindTag, tag: tag, fields: fields} }

// since, until and within limit a field to a range of versions, bounds included.
func since(v int16, f field) field     { f.from = v; return f }
func until(v int16, f field) field     { f.to = v + 1; return f }
func within(a, b int16, f field) field { f.from, f.to = a, b+1; return f }

func (f *field) in(version int16) bool { return version >= f.from && (f.to == 0 || version < f.to) }

// Layout spells out the schema of a request in one version, so that it can be compared with Kafka's
// message definitions. It returns the untagged fields, such as "text 4 []{4 blob}", and the structs
// in top-level tagged fields by tag.
func Layout(key, version int16) (fields string, tagged map[uint32]string) {
	schema, tagged := schemaOf(key), map[uint32]string{}
	for _, f := range schema {
		if f.kind == kindTag {
			tagged[f.tag] = f.fields.layout(version)
		}
	}
	return schema.layout(version), tagged
}

func (s requestSchema) layout(version int16) string {
	var words []string
	for _, f := range s {
		if inner := f.fields.layout(version); f.in(version) && f.kind != kindTag {
			words = append(words, map[kind]string{
				kindFixed: strconv.Itoa(f.size), kindString: "text", kindBytes: "blob",
				kindPlain: "[]" + inner, kindArray: "[]{" + inner + "}", kindMaybe: "?{" + inner + "}",
			}[f.kind])
		}
	}
	return strings.Join(words, " ")
}
