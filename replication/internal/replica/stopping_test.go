package replica

import "testing"

// TestRetiredReplicaStandsForNoElection: the term would stay on its disk, above that of
// who leads by then.
func TestRetiredReplicaStandsForNoElection(t *testing.T) {
	p := &Replica{}
	p.Retire()
	if p.startCampaign(nil, func() {}) {
		t.Error("it campaigns")
	}
}
