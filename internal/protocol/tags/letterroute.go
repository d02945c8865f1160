package tags

// CheckRoute in a DescribeCluster request holds a [LetterRoute] as JSON. The broker responds with
// POLICY_VIOLATION if somebody who may write dead letters could not have caused that write alone. It needs
// Read on the dead-letter topic. Kafka ignores it.
const CheckRoute = 10_030

// LetterRoute is a write that the headers of a dead letter ask of a redrive.
type LetterRoute struct {
	// From is the dead-letter topic, and To the topic that gets the record.
	From string `json:"from"`
	To   string `json:"to"`
	// Origin and Group are set if To is that group's retry topic for the topic Origin.
	Origin string `json:"origin,omitempty"`
	Group  string `json:"group,omitempty"`
}
