package tags

const (
	// CheckACL in a DescribeAcls request holds an acl.Question, and in its response the acl.Answer,
	// both as JSON.
	CheckACL uint32 = 10_000
	// MissingACLs in a DescribeAcls request asks for the broker's acl.Report. The response has it in
	// the same field, as JSON.
	MissingACLs uint32 = 10_001
)
