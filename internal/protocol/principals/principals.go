// Package principals converts between the name of a user and the principal that stands for it in
// ACLs, in super.users and in logs: "alice" is "User:alice". As in Kafka, the subject of a
// certificate or of a token is such a name too.
package principals

import "strings"

const (
	// Prefix begins the principal of a user.
	Prefix = "User:"
	// Anonymous is the principal of a client that has not authenticated.
	Anonymous = Prefix + "ANONYMOUS"
	// Everyone matches every principal in an ACL.
	Everyone = Prefix + "*"
)

// Of returns the principal of a user.
func Of(name string) string { return Prefix + name }

// Name returns the user of a principal. If the text is no principal, it returns that and false.
func Name(principal string) (name string, ok bool) { return strings.CutPrefix(principal, Prefix) }
