package tags

import "encoding/json"

const (
	// Superuser is set on a result of DescribeUserScramCredentials if the user is a superuser.
	Superuser uint32 = 10_000
	// AlterUser holds UserOptions as JSON in an AlterUserScramCredentials request.
	AlterUser uint32 = 10_000
	// Verifiers on a DescribeUserScramCredentials request asks for what a backup needs. Each result
	// then has the field too, with a list of Verifier as JSON. It needs a superuser.
	Verifiers uint32 = 10_001
	// RestoreUsers holds a list of StoredUser as JSON in an AlterUserScramCredentials request. It
	// creates those that do not exist, and needs a superuser.
	RestoreUsers uint32 = 10_001
	// MemberOf on a DescribeUserScramCredentials request asks for the groups of its names, or of all
	// names. If the cluster has groups, the response has the field too, with a JSON object by name.
	MemberOf uint32 = 10_002
	// GroupsComplete accompanies MemberOf on a response from level 10 on. It has a sorted JSON list of
	// those of the names whose groups are marked as complete.
	GroupsComplete uint32 = 10_003
	// Salts on a DescribeUserScramCredentials request asks for what UserOptions.SaltedAsStored needs. Each
	// result then has the field too, with a list of Verifier without keys as JSON.
	Salts uint32 = 10_004
	// AlsoDeleted is on a result of AlterUserScramCredentials if the change has deleted more than the
	// request names. It holds a Deletions as JSON.
	AlsoDeleted uint32 = 10_000
)

// Deletions is what has ended with a credential that was replaced or deleted.
type Deletions struct {
	// Mechanisms are those whose credentials had the same password.
	Mechanisms []int8 `json:"mechanisms"`
	// User says that no credential is left, and so no user.
	User bool `json:"user,omitempty"`
}

// UserOptions add to AlterUserScramCredentials what Kafka lacks, for one user. The request may alter
// both mechanisms of that user, or neither, and all takes effect together.
type UserOptions struct {
	// Name is the user.
	Name string `json:"name"`
	// Superuser, unless nil, sets or clears the superuser mark.
	Superuser *bool `json:"superuser,omitempty"`
	// Exists, unless nil, says whether the user must exist already or must not.
	Exists *bool `json:"exists,omitempty"`
	// MemberOf, unless nil, replaces the groups of the name.
	MemberOf []string `json:"member_of,omitzero"`
	// GroupsComplete, unless nil, sets or clears the mark that the stored groups of the name are complete.
	GroupsComplete *bool `json:"groups_complete,omitempty"`
	// SaltedAsStored has, by mechanism, the new password under the salt that is stored. If that is the
	// user's password already, nothing changes. Below cluster level 11, a broker may ignore it.
	SaltedAsStored map[int8][]byte `json:"salted_as_stored,omitempty"`
}

// StoredUser is a user as the metadata holds it. Archives store this JSON too.
type StoredUser struct {
	Name      string     `json:"name"`
	Superuser bool       `json:"superuser"`
	Verifiers []Verifier `json:"verifiers"`
}

// Verifier checks a SCRAM login. It is a secret, since passwords can be guessed against it.
type Verifier struct {
	Mechanism  int8   `json:"mechanism"`
	Iterations int32  `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
}

// maxRestoreBytes holds as many users as a cluster can have.
const maxRestoreBytes = 8 << 20

// RestoredUsers returns the users of a request's RestoreUsers, or none if that is malformed. Decoding
// takes much memory, so a broker calls it only for a superuser.
func RestoredUsers(fields Fields) (users []StoredUser) {
	if field := Get(fields, RestoreUsers); len(field) > maxRestoreBytes || json.Unmarshal(field, &users) != nil {
		return nil
	}
	return users
}

// Memberships returns the groups by name in a response's MemberOf, or nil if it has no such field.
func Memberships(fields Fields) (groups map[string][]string, err error) {
	if field := Get(fields, MemberOf); field != nil {
		err = json.Unmarshal(field, &groups)
	}
	return groups, err
}

// CompleteNames returns the names in a response's GroupsComplete, or nil if it has no such field.
func CompleteNames(fields Fields) (names []string, err error) {
	if field := Get(fields, GroupsComplete); field != nil {
		err = json.Unmarshal(field, &names)
	}
	return names, err
}
