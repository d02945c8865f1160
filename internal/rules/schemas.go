package rules

// WhyAbsentWithSchema says why a key that is encoded with a schema may not be found, although it was written.
const WhyAbsentWithSchema = "a key that was written with another version of its schema is another key, so name that version; " +
	"one that another serializer has spelled differently is found by millrace get --key-schema, if you type that spelling"

// WhatLatestMeans is the hint for a topic that lacks the subject of the schema latest.
const WhatLatestMeans = "latest looks in the subject TOPIC-value or TOPIC-key; name any other, such as that of a record name strategy, " +
	"as SUBJECT:latest; see: millrace schema list"
