package principals

import (
	"regexp"
	"strings"
)

// attributePattern matches the start of one part of a distinguished name, such as OU=eng.
var attributePattern = regexp.MustCompile(`(?i)^(?:User:|Group:)?([a-z0-9.]+)=[^=]`)

// AttributeOf returns OU for OU=eng, and "" for a text that is no part of a distinguished name.
func AttributeOf(text string) string {
	match := attributePattern.FindStringSubmatch(text)
	if match == nil {
		return ""
	}
	return strings.ToUpper(match[1])
}

// ContinuesName reports whether two texts look like adjacent parts of one distinguished name.
func ContinuesName(first, second string) bool {
	if AttributeOf(first) == "" {
		return false
	}
	if strings.HasSuffix(first, `\`) {
		// The comma was escaped within the name, which means nothing to a list.
		return true
	}

	// The same attribute twice, as in [CN=app, CN=web], is a list of short names.
	return AttributeOf(second) != "" && AttributeOf(second) != AttributeOf(first)
}
