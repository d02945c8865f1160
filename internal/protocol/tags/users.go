package tags

const (
	// Superuser is set on a result of DescribeUserScramCredentials if the user is a superuser.
	Superuser uint32 = 10_000
	// AlterUser holds UserOptions as JSON in an AlterUserScramCredentials request.
	AlterUser uint32 = 10_000
)

// UserOptions add to AlterUserScramCredentials what Kafka lacks, for one user. The request may alter
// both mechanisms of that user, or neither, and all takes effect together.
type UserOptions struct {
	// Name is the user.
	Name string `json:"name"`
	// Superuser, unless nil, sets or clears the superuser mark.
	Superuser *bool `json:"superuser,omitempty"`
	// Exists, unless nil, says whether the user must exist already or must not.
	Exists *bool `json:"exists,omitempty"`
}
