package tags

// Status in a DescribeCluster request asks for the broker's status. The response has it in the same
// field, as JSON.
const Status uint32 = 10_000

// Warning is an entry of "warnings" in a broker's status: something that an operator should correct.
type Warning struct {
	// Name says what kind of warning it is, for scripts.
	Name    string `json:"name"`
	Message string `json:"message"`
	// Hint says what to do.
	Hint string `json:"hint"`
	// Failure says that clients or brokers are affected already.
	Failure bool `json:"failure"`
}
