//go:build linux

package chaos

import (
	"time"

	"github.com/millrace/millrace/internal/testing/machines"
)

// farFactor is how much longer the links of a far broker are than the others.
const farFactor = 10

// distances are the round trips between the brokers of a scenario. The zero value has no delay.
type distances struct {
	roundTrip time.Duration
	far       int // the broker whose links take farFactor times as long, or 0
}

// oneWay returns how long a frame takes on a link.
func (d distances) oneWay(l link) time.Duration {
	if l.From == d.far || l.To == d.far {
		return farFactor * d.roundTrip / 2
	}
	return d.roundTrip / 2
}

// delays returns the delays of the network, or nil if it has none.
func (d distances) delays() machines.Delays {
	if d.roundTrip == 0 {
		return nil
	}
	return d.oneWay
}
