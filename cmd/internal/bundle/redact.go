package bundle

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
)

// Redacted stands where a secret was.
const Redacted = "[redacted]"

// secretWords mark the name of a secret, in lower case.
var secretWords = []string{
	"password", "passwd", "passphrase", "secret", "token", "credential", "jaas", "authorization",
	"keystore.key", "private.key", "private_key", "private-key", "privatekey",
	"api.key", "api_key", "api-key", "apikey", "access.key", "access_key", "access-key", "accesskey",
	"storage_key", "accountkey", "sharedaccesssignature", "&sig", "?sig",
}

var (
	// assignment is a secret's name with its value, in text, YAML or JSON. A value without quotes
	// runs to the end of its line, since it may hold blanks.
	assignment = regexp.MustCompile(`(?i)((?:` + strings.NewReplacer(".", `\.`, "?", `\?`).Replace(strings.Join(secretWords, "|")) +
		`)[\w.-]*(?:\\?["'])?[ \t]*[=:][ \t]*)("(?:[^"\\\n]|\\.)*"|[^\n]+)`)
	userInfo = regexp.MustCompile(`(://[^/\s:@]*:)[^/\s]+@`)
)

// IsSecret reports whether the value of a setting with this name must stay out of a bundle.
func IsSecret(name string) bool {
	name = strings.ToLower(name)
	return slices.ContainsFunc(secretWords, func(word string) bool { return strings.Contains(name, word) })
}

// Redact removes from a text the values of keys with a secret's name, and passwords in URLs.
func Redact(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for line := range bytes.Lines(text) {
		// The expressions are slow, and few lines need them.
		if IsSecret(string(line)) {
			line = assignment.ReplaceAll(line, []byte(`${1}"`+Redacted+`"`))
		}
		if bytes.Contains(line, []byte("://")) {
			line = userInfo.ReplaceAll(line, []byte("${1}"+Redacted+"@"))
		}
		out = append(out, line...)
	}
	return out
}
