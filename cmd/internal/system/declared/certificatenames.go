package declared

import (
	"regexp"
	"strings"

	"github.com/millrace/millrace/cmd/internal/yamlfile"
)

// attributePattern matches the start of one part of a certificate's name, such as OU=eng.
var attributePattern = regexp.MustCompile(`(?i)^(?:User:|Group:)?([a-z0-9.]+)=[^=]`)

// attributeOf returns OU for OU=eng, and "" for a text that is no part of a certificate's name.
func attributeOf(text string) string {
	match := attributePattern.FindStringSubmatch(text)
	if match == nil {
		return ""
	}
	return strings.ToUpper(match[1])
}

// refuseSplitName records a fault for a list such as [CN=app,OU=eng], in which YAML has split the name of
// one certificate into several principals.
func refuseSplitName(list yamlfile.Node) {
	if !list.IsInBrackets() {
		return
	}

	items := list.List()
	for i := 1; i < len(items); i++ {
		first, second := items[i-1], items[i]
		if first.IsQuoted() || second.IsQuoted() || !continuesName(first.Text(), second.Text()) {
			continue
		}

		list.Faultf("inside [ ], the comma makes two principals of %.80q and %.80q; put each principal's whole name in quotes",
			first.Text(), second.Text())
		return
	}
}

// continuesName reports whether two texts look like adjacent parts of one certificate's name.
func continuesName(first, second string) bool {
	if attributeOf(first) == "" {
		return false
	}
	if strings.HasSuffix(first, `\`) {
		// The comma was escaped for the certificate, which means nothing to YAML.
		return true
	}

	// The same attribute twice, as in [CN=app, CN=web], is a list of short names.
	return attributeOf(second) != "" && attributeOf(second) != attributeOf(first)
}
