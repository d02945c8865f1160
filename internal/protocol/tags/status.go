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

// The names of the warnings about a Limit.
const (
	LimitNear    = "limit_near"
	LimitReached = "limit_reached"
)

// Limit is an entry of "limits" in a broker's status: a count and the setting that bounds it.
type Limit struct {
	Key     string `json:"key"`
	Of      string `json:"of"` // what is counted, in the plural
	Used    int64  `json:"used"`
	Max     int64  `json:"max"`
	Partial bool   `json:"partial"` // the broker stopped counting; only older brokers do
	// Hint says what to do, if the limit is near.
	Hint string `json:"hint,omitempty"`
}

// Reached reports whether the broker rejects more.
func (l Limit) Reached() bool { return l.Used >= l.Max }
