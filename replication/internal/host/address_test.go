package host

import (
	"testing"
	"testing/synctest"
)

// TestBrokerOfTheMajorityComesBackElsewhere: the metadata cannot have its new address before it
// is dialled there, since there is no majority without it.
func TestBrokerOfTheMajorityComesBackElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 5)
		moved := c.nodes[1]
		moved.stop()
		c.create("more", 1) // so that it cannot lead the metadata group itself
		c.nodes[2].stop()
		c.leaderless(c.nodes[0], topic)
		moved.address = "elsewhere:1"
		moved.start()
		c.ready()
		c.produceMany(topic, 5, 10)
		c.equal(topic, 0, 10, 1, 2)
	})
}
