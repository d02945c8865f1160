package produce

import "github.com/twmb/franz-go/pkg/kmsg"

// A request's memory is reserved once, by the size of its frame. Its batches are mostly copied out
// of that frame before they are proposed, and the request then waits for a majority. If it still
// pointed into the frame, it would hold twice what was reserved, and longest in a broker that is
// overloaded.

// detachBody removes the decoded request's pointers into its frame, once the items have them.
func (p *Request) detachBody() {
	p.body.UnknownTags = kmsg.Tags{}
	for i := range p.body.Topics {
		topic := &p.body.Topics[i]
		topic.UnknownTags = kmsg.Tags{}
		for j := range topic.Partitions {
			topic.Partitions[j].Records = nil
			topic.Partitions[j].UnknownTags = kmsg.Tags{}
		}
	}
}

// releaseFrame gives up the request's frame, once its batches are proposed or rejected.
func (p *Request) releaseFrame() {
	for _, item := range p.items {
		item.frame = nil
	}

	p.pooled.Release()
	p.pooled = nil
}
