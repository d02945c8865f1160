package registry

import "testing"

func TestReferrersOfLatestAreThoseOfTheLiveVersion(t *testing.T) {
	r := newRig(t)
	r.want(enum("s", "A"), 0)
	r.want(referrer, 0)
	r.want(enum("s", "A B"), 0)
	r.want("DELETE /subjects/s/versions/latest", 0)

	r.wantText("GET /subjects/s/versions/latest/referencedby", "[2]")
	r.wantText("GET /subjects/s/versions/2/referencedby", "[]")
}
