package jsonschema

import (
	"fmt"
	"strings"
)

// draft is a version of JSON Schema. A later one is greater.
type draft int

const (
	draft3    draft = 3 // only for its keywords; a schema that names it is read as draft 7
	draft4    draft = 4
	draft6    draft = 6
	draft7    draft = 7
	draft2019 draft = 2019
	draft2020 draft = 2020
)

const unversionedURL = "json-schema.org/schema"

// drafts has the values of "$schema", without scheme and fragment.
var drafts = map[string]draft{
	unversionedURL:                         draft4,
	"json-schema.org/draft-04/schema":      draft4,
	"json-schema.org/draft-06/schema":      draft6,
	"json-schema.org/draft-07/schema":      draft7,
	"json-schema.org/draft/2019-09/schema": draft2019,
	"json-schema.org/draft/2020-12/schema": draft2020,
}

func (d draft) String() string {
	switch d {
	case draft2019:
		return "draft 2019-09"
	case draft2020:
		return "draft 2020-12"
	}
	return fmt.Sprint("draft ", int(d))
}

// libraryURL returns the "$schema" under which the library reads a repaired document. For draft 4
// that is draft 6, whose metaschema is less strict.
func (d draft) libraryURL() string {
	switch d {
	case draft2019:
		return "https://json-schema.org/draft/2019-09/schema"
	case draft2020:
		return "https://json-schema.org/draft/2020-12/schema"
	case draft7:
		return "http://json-schema.org/draft-07/schema"
	}
	return "http://json-schema.org/draft-06/schema"
}

// metaschemaOf returns the "$schema" of a value without its fragment, or "".
func metaschemaOf(value any) string {
	object, _ := value.(map[string]any)
	url, _ := object["$schema"].(string)
	url, _, _ = strings.Cut(url, "#")
	return url
}

func withoutScheme(url string) string {
	return strings.TrimPrefix(strings.TrimPrefix(url, "http://"), "https://")
}

// form is what the value of a keyword must be.
type form int

const (
	formAny form = iota
	formText
	formFlag
	formNumber
	formFactor // a number other than 0
	formCount
	formPattern
	formTypes
	formValues
	formNames
	formSchema
	formSchemaList
	formSchemaMap
	formPatternMap
	formItems        // a schema, or before draft 2020-12 a list of them
	formDependencies // an object of schemas and lists of names
)

// keyword describes a keyword that constrains values.
type keyword struct {
	form        form
	first, last draft // the drafts that have it; 0 for no bound
}

func (k keyword) isIn(d draft) bool { return d >= k.first && (k.last == 0 || d <= k.last) }

// constraints has those keywords, but for "$ref".
var constraints = map[string]keyword{
	"type":  {form: formTypes},
	"enum":  {form: formValues},
	"const": {form: formAny, first: draft6},

	"minimum":          {form: formNumber},
	"maximum":          {form: formNumber},
	"exclusiveMinimum": {form: formNumber},
	"exclusiveMaximum": {form: formNumber},
	"multipleOf":       {form: formFactor},

	"minLength": {form: formCount},
	"maxLength": {form: formCount},
	"pattern":   {form: formPattern},

	"items":            {form: formItems},
	"additionalItems":  {form: formSchema, last: draft2019},
	"prefixItems":      {form: formSchemaList, first: draft2020},
	"unevaluatedItems": {form: formSchema, first: draft2019},
	"minItems":         {form: formCount},
	"maxItems":         {form: formCount},
	"uniqueItems":      {form: formFlag},
	"contains":         {form: formSchema, first: draft6},
	"minContains":      {form: formCount, first: draft2019},
	"maxContains":      {form: formCount, first: draft2019},

	"properties":            {form: formSchemaMap},
	"patternProperties":     {form: formPatternMap},
	"additionalProperties":  {form: formSchema},
	"unevaluatedProperties": {form: formSchema, first: draft2019},
	"propertyNames":         {form: formSchema, first: draft6},
	"required":              {form: formNames},
	"minProperties":         {form: formCount},
	"maxProperties":         {form: formCount},
	"dependencies":          {form: formDependencies},
	"dependentRequired":     {form: formDependencies, first: draft2019},
	"dependentSchemas":      {form: formSchemaMap, first: draft2019},

	"allOf": {form: formSchemaList},
	"anyOf": {form: formSchemaList},
	"oneOf": {form: formSchemaList},
	"not":   {form: formSchema},
	"if":    {form: formSchema, first: draft7},
	"then":  {form: formSchema, first: draft7},
	"else":  {form: formSchema, first: draft7},

	"$recursiveRef": {form: formText, first: draft2019},
	"$dynamicRef":   {form: formText, first: draft2020},

	"extends":     {last: draft3},
	"disallow":    {last: draft3},
	"divisibleBy": {last: draft3},
}

// definitionKeywords returns those that hold subschemas for references.
func definitionKeywords(d draft) []string {
	if d < draft2019 {
		return []string{"definitions"}
	}
	return []string{"definitions", "$defs"}
}

// textAnnotations must be strings. Confluent's registry rejects a schema in which one is not.
var textAnnotations = []string{"title", "description", "format"}

// flagAnnotations must likewise be booleans, from draft 7 on.
var flagAnnotations = []string{"readOnly", "writeOnly"}

// uncheckedAnnotations describe values, but validation rejects none for them.
var uncheckedAnnotations = []string{"format", "contentEncoding", "contentMediaType", "contentSchema"}

// unusedAnnotations are never read here, and the library need not see them.
var unusedAnnotations = []string{
	"$comment", "$vocabulary", "examples", "readOnly", "writeOnly", "deprecated", "contentEncoding", "contentMediaType",
}
