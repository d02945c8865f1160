package floor

import "github.com/millrace/millrace/replication/metadata"

// doubtfulSeals returns the topics whose interrupted deletion must not be finished above the floor.
//
// Below [metadata.IdentityLevel], a broker may have gone back to a release that ignores seals, so that the
// topic is in use again. Only its start counter shows that, and from that level on writes raise it too.
func doubtfulSeals(view *metadata.View) (topics []*metadata.Topic) {
	if view.TargetLevel() >= metadata.IdentityLevel {
		return nil
	}

	for t := range view.Topics() {
		if t.Sealed() && hasStartedTwice(t.SealedStarts(), view.Starts()) {
			topics = append(topics, t)
		}
	}
	return topics
}

// hasStartedTwice reports whether a broker has run a release between those that two views name.
func hasStartedTwice(then, now metadata.Starts) bool {
	for node, start := range then {
		if now[node] > start+1 {
			return true
		}
	}
	return false
}
