package server

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// listenerWarnings returns what "cluster health" and "doctor" say about the broker's listeners.
func (b *Broker) listenerWarnings() (all []tags.Warning) {
	view := b.host.Meta().View()
	for _, gap := range b.router.Gaps(view) {
		name := gap.Listener.Name
		if len(gap.Missing) > 0 {
			all = append(all, tags.Warning{Name: "listeners",
				Message: fmt.Sprintf("listener %s is missing on %s, which its clients therefore cannot use", name, tags.NameBrokers(gap.Missing)),
			}.WithRemedy(tags.Fix(tags.CauseSetting, "start all brokers with the same names in listeners")))
		}
		if len(gap.Different) > 0 {
			all = append(all, tags.Warning{Name: "listeners",
				Message: fmt.Sprintf("listener %s is %s here, but not on %s", name, gap.Listener.Protocol, tags.NameBrokers(gap.Different)),
			}.WithRemedy(tags.Fix(tags.CauseSetting, "start all brokers with the same listener.security.protocol.map")))
		}
	}
	for _, c := range b.advertiser.clients {
		if problem := c.uncertified(); problem != "" {
			w := tags.Warning{Name: "advertised_certificate", Message: problem}
			all = append(all, w.WithRemedy(tags.Fix(tags.CauseCertificate, hintUncertified)))
		}
	}
	return append(all, sharedAddressWarnings(slices.Collect(view.Brokers()), b.router.Alive)...)
}

// sharedAddressWarnings names running brokers that advertise the same address. All brokers give the
// warning, since clients may reach neither of the two. A broker that is down may have passed its address on.
func sharedAddressWarnings(brokers []*metadata.Broker, runs func(metadata.NodeID) bool) (all []tags.Warning) {
	owners := map[string]metadata.NodeID{}
	for _, b := range brokers {
		if !runs(b.Node) {
			continue
		}

		owner, taken := owners[b.KafkaAddress]
		if !taken {
			owners[b.KafkaAddress] = b.Node
			continue
		}
		all = append(all, tags.Warning{
			Name: "shared_address", About: new(int32(b.Node)),
			Message: fmt.Sprintf("it advertises %s, and so does broker %d, so clients reach at most one of them", b.KafkaAddress, owner),
		}.WithRemedy(tags.Fix(tags.CauseSetting, "restart the one with the wrong address; millrace doctor says which that is")))
	}
	return all
}
