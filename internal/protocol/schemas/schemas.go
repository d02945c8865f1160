// Package schemas has the messages of the schema registry's API, which is Confluent's, and the way
// in which records name their schemas.
package schemas

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MediaType is the Content-Type of the API.
const MediaType = "application/vnd.schemaregistry.v1+json"

// WithUnchecked is the query parameter that asks for [Version.Unchecked] and [Version.Warnings].
const WithUnchecked = "unchecked=true"

// DryRunPath, before the path of a change, makes the registry check all that it would, and change
// nothing. It is no parameter, because a broker that did not know that would make the change.
const DryRunPath = "/schemas/dry-run"

// DefaultContext may precede a subject.
const DefaultContext = ":.:"

// The types of schemas.
const (
	Avro     = "AVRO"
	Protobuf = "PROTOBUF"
	JSON     = "JSON"
)

// Reference names a version that a schema imports.
type Reference struct {
	// Name is what the schema's text calls it: an Avro name, a Protobuf import, or a $ref.
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Version is a schema, with as much of its place in the registry as is known.
type Version struct {
	Subject    string      `json:"subject,omitzero"`
	Version    int32       `json:"version,omitzero"`
	ID         int32       `json:"id,omitzero"`
	GUID       string      `json:"guid,omitzero"`
	SchemaType string      `json:"schemaType,omitzero"`
	References []Reference `json:"references,omitempty"`
	Schema     string      `json:"schema,omitzero"`
	Deleted    bool        `json:"deleted,omitzero"`
	// Metadata and RuleSet are never stored. They are read so that nothing drops them in silence: a
	// dropped encryption rule would leak data.
	Metadata Feature `json:"metadata,omitzero"`
	RuleSet  Feature `json:"ruleSet,omitzero"`
	// Unchecked names the parts of the schema that no record is checked against. A response has it
	// only for a request with [WithUnchecked], since strict clients reject unknown fields. It is then
	// empty if everything is checked, and nil from another registry than ours.
	Unchecked []string `json:"unchecked,omitzero"`
	// Warnings say what a new version would misread in the records of earlier ones. Only the response to a
	// registration or its dry run has them, and only with [WithUnchecked].
	Warnings []string `json:"warnings,omitempty"`
}

// Type returns the type, which is Avro unless it is stated.
func (v Version) Type() string { return cmp.Or(strings.ToUpper(v.SchemaType), Avro) }

// String names the version for a message.
func (v Version) String() string {
	return fmt.Sprintf("version %d of subject %q", v.Version, v.Subject)
}

// Check rejects the features that the registry lacks.
func (v Version) Check() error {
	if v.HasRulesOrMetadata() {
		return Errorf(InvalidRuleSet, "a schema with a ruleSet or metadata is not supported; leave them out")
	}
	if _, ok := ParseGUID(v.GUID); !ok && v.GUID != "" {
		return Errorf(InvalidSchema, "guid %.60q: want a UUID", v.GUID)
	}
	return nil
}

// Verdict is the response to a test of compatibility.
type Verdict struct {
	Compatible bool     `json:"is_compatible"`
	Messages   []string `json:"messages,omitzero"`
	// Unchecked is as [Version.Unchecked], for a schema that the subject does not have yet.
	Unchecked []string `json:"unchecked,omitzero"`
	// Warnings is as [Version.Warnings].
	Warnings []string `json:"warnings,omitempty"`
}

// MaxSubjectBytes bounds the name of a subject.
const MaxSubjectBytes = 255

// CheckSubject rejects a name that no subject can have.
func CheckSubject(name string) error {
	switch {
	case strings.HasPrefix(name, ":."):
		return Errorf(InvalidSubject, "subject %.80q is in a context, and contexts are not supported", name)
	case len(name) > MaxSubjectBytes, strings.Trim(name, ".") == "", !utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl):
		return Errorf(InvalidSubject, "subject %.80q: want a name of 1 to %d bytes of UTF-8, without control characters", name, MaxSubjectBytes)
	}
	return nil
}

// TopicOf returns the topic whose ACLs apply to a subject.
func TopicOf(subject string) string {
	topic, cut := strings.CutSuffix(subject, Value.Subject(""))
	if !cut {
		topic = strings.TrimSuffix(subject, Key.Subject(""))
	}
	return cmp.Or(topic, subject)
}

// IDGap is how many ids a registry skips when another may have assigned some that it does not know.
const IDGap = 100_000

// AfterGap returns the id that is IDGap above another, or the highest.
func AfterGap(id int32) int32 { return min(id, math.MaxInt32-IDGap) + IDGap }

// Latest stands for a subject's highest version that is not deleted.
const Latest = -1

// ParseVersion reads a number from 1, or Latest as a number or a word.
func ParseVersion(text string) (int32, bool) {
	if strings.EqualFold(text, "latest") {
		return Latest, true
	}
	n, err := strconv.ParseInt(text, 10, 32)
	return int32(n), err == nil && (n > 0 || n == Latest)
}

// Place is a version of a subject.
type Place struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Place returns where the version is.
func (v Version) Place() Place { return Place{v.Subject, v.Version} }

// Place returns where the reference leads.
func (r Reference) Place() Place { return Place{r.Subject, r.Version} }

// Readable returns the text for people: JSON is indented, unless that would inflate it.
func (v Version) Readable() string {
	const maxIndented = 64 << 10
	var out bytes.Buffer
	if len(v.Schema) > maxIndented || json.Indent(&out, []byte(v.Schema), "", "  ") != nil || out.Len() > 8*len(v.Schema) {
		return strings.TrimSuffix(v.Schema, "\n") + "\n"
	}
	return out.String() + "\n"
}
