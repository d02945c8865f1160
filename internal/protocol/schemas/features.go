package schemas

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
)

// Feature is the JSON of a field that the registry does not store. It is empty if the field holds
// only nulls and empty values, which clients send.
type Feature string

var (
	emptyParts     = regexp.MustCompile(`"\w*"\s*:|""|null|[\s{}\[\],]+`)
	versionPart    = regexp.MustCompile(`"confluent:version"\s*:\s*"?(-?\d+)"?`)
	encryptionPart = regexp.MustCompile(`(?i)"type"\s*:\s*"ENCRYPT`)
)

// UnmarshalJSON implements json.Unmarshaler.
func (f *Feature) UnmarshalJSON(text []byte) error {
	*f = ""
	if !holdsNothing(string(text)) {
		*f = Feature(text)
	}
	return nil
}

// MarshalJSON implements json.Marshaler.
func (f Feature) MarshalJSON() ([]byte, error) {
	return json.RawMessage(cmp.Or(f, "null")), nil
}

func holdsNothing(text string) bool {
	const longestEmpty = 1 << 10
	return len(text) <= longestEmpty && emptyParts.ReplaceAllString(text, "") == ""
}

// HasMetadata reports whether the metadata holds more than confluent:version, which only repeats the
// version's number.
func (v Version) HasMetadata() bool {
	return !holdsNothing(versionPart.ReplaceAllString(string(v.Metadata), ""))
}

// HasRulesOrMetadata reports whether the version has a part that our registry does not store.
func (v Version) HasRulesOrMetadata() bool { return v.RuleSet != "" || v.HasMetadata() }

// AskedVersion returns the number that a request asks for, as its version or as confluent:version.
// It returns 0 if any number will do.
func (v Version) AskedVersion() int32 {
	if v.Version > 0 {
		return v.Version
	}

	match := versionPart.FindStringSubmatch(string(v.Metadata))
	if match == nil {
		return 0
	}
	number, _ := strconv.ParseInt(match[1], 10, 32) // too large a number becomes the largest
	return max(int32(number), 0)
}

// Encrypts reports whether one of the version's rules has serializers encrypt data.
func (v Version) Encrypts() bool { return encryptionPart.MatchString(string(v.RuleSet)) }
