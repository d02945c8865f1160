package principals

import (
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// GroupPrefix begins the principal of a group of users. No client logs in as such a principal.
	GroupPrefix = "Group:"
	// MaxGroupName is the longest name of a group in bytes. Its principal fits into an ACL.
	MaxGroupName = 1000
	// GroupsClaimKey is the setting that names the claim with a token's groups.
	GroupsClaimKey = "millrace.sasl.oauthbearer.groups.claim.name"
)

// OfGroup returns the principal of a group.
func OfGroup(name string) string { return GroupPrefix + name }

// GroupName returns the group of a principal, and whether it is that of a group.
func GroupName(principal string) (name string, ok bool) {
	return strings.CutPrefix(principal, GroupPrefix)
}

// IsGroup reports whether a principal is that of a group.
func IsGroup(principal string) bool { return strings.HasPrefix(principal, GroupPrefix) }

// Parse returns the principal that somebody has typed. A name without a type is that of a user.
func Parse(text string) string {
	kind, name, typed := strings.Cut(text, ":")
	switch {
	case typed && strings.EqualFold(kind+":", Prefix):
		return Of(name)
	case typed && strings.EqualFold(kind+":", GroupPrefix):
		return OfGroup(name)
	}
	return Of(text)
}

// CheckGroup returns an error if no group can have this name.
func CheckGroup(name string) error {
	switch {
	case name == "" || len(name) > MaxGroupName:
		return fmt.Errorf("a group's name of %d bytes: want 1 to %d", len(name), MaxGroupName)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("a group's name must be UTF-8 without control characters")
	case name == "*":
		return errors.New("no group is named *; User:* stands for everybody")
	}
	return nil
}

// CheckMemberOf is CheckGroup for the groups that an administrator gives to a user. It also rejects
// the slips after which the user would miss the denies of the group that was meant.
func CheckMemberOf(groups ...string) error {
	for _, name := range groups {
		if err := CheckGroup(name); err != nil {
			return err
		}

		switch {
		case IsGroup(name):
			return fmt.Errorf("group %.80q: write its name without %q", name, GroupPrefix)
		case name != strings.TrimSpace(name):
			return fmt.Errorf("group %.80q: remove the spaces around its name", name)
		}
	}
	return nil
}

// GroupSet returns a sorted copy of some names, each once. It is never nil.
func GroupSet(names []string) []string {
	set := append([]string{}, names...)
	slices.Sort(set)
	return slices.Compact(set)
}

// SplitGroups returns the GroupSet of a list such as: a,b,"CN=ops,O=Example".
func SplitGroups(list string) ([]string, error) {
	reader := csv.NewReader(strings.NewReader(list))
	reader.TrimLeadingSpace = true
	reader.FieldsPerRecord = -1

	lines, err := reader.ReadAll()
	if err != nil {
		return nil, errors.New("want names with commas between them, and double quotes around a name that has a comma")
	}

	names := GroupSet(slices.Concat(lines...))
	return names, CheckMemberOf(names...)
}

// JoinGroups is the inverse of SplitGroups.
func JoinGroups(names []string) string {
	var list strings.Builder
	_ = csv.NewWriter(&list).WriteAll([][]string{names}) // a Builder cannot fail
	return strings.TrimSuffix(list.String(), "\n")
}

// TokenGroups is what a login says about a client's groups. The zero value is that of a login
// without a token. It travels between brokers as JSON.
type TokenGroups struct {
	// Names are sorted, and never changed.
	Names []string `json:"names,omitempty"`
	// Unknown says that the provider may have the client in groups that the broker has not learned.
	// The denies of all groups then apply to the client.
	Unknown bool `json:"unknown,omitempty"`
}

// Equal reports whether two logins say the same.
func (g TokenGroups) Equal(other TokenGroups) bool {
	return g.Unknown == other.Unknown && slices.Equal(g.Names, other.Names)
}
