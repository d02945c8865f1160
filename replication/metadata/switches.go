package metadata

import (
	"fmt"
	"slices"
)

// AuthorizerMode says what brokers do with ACLs. A higher mode is stricter.
type AuthorizerMode uint8

// The modes.
const (
	// AuthorizerOff allows everything.
	AuthorizerOff AuthorizerMode = 0
	// AuthorizerLog allows everything, and records what AuthorizerEnforce would deny.
	AuthorizerLog AuthorizerMode = 1
	// AuthorizerEnforce denies what the ACLs do not allow.
	AuthorizerEnforce AuthorizerMode = 2
)

var authorizerModes = []string{"off", "log", "enforce"}

// String returns the mode as a value of millrace.authorizer.
func (m AuthorizerMode) String() string {
	if m > AuthorizerEnforce {
		return fmt.Sprintf("mode %d", uint8(m))
	}
	return authorizerModes[m]
}

// MarshalText returns String.
func (m AuthorizerMode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText is the inverse of MarshalText.
func (m *AuthorizerMode) UnmarshalText(text []byte) error {
	i := slices.Index(authorizerModes, string(text))
	if i < 0 {
		return fmt.Errorf("%q is no mode of the authorizer: want off, log or enforce", text)
	}
	*m = AuthorizerMode(i)
	return nil
}

// Switches say how strict a whole cluster is. They are not configurations, so that replacing all
// of those cannot erase them.
type Switches struct {
	// Authorizer is what brokers do with ACLs.
	Authorizer AuthorizerMode
	// RPCTLSRequired is set if no broker speaks plaintext to another.
	RPCTLSRequired bool
}

// Stricter returns the stricter position of each switch.
func (s Switches) Stricter(other Switches) Switches {
	return Switches{max(s.Authorizer, other.Authorizer), s.RPCTLSRequired || other.RPCTLSRequired}
}

// codeSwitches codes switches:
//
//	u8 authorizer | u8 RPC TLS required
func codeSwitches(c *coder, s *Switches) {
	code8(c, &s.Authorizer)
	if s.Authorizer > AuthorizerEnforce {
		c.fail("authorizer %s", s.Authorizer)
	}
	c.bool(&s.RPCTLSRequired)
}

// SetSwitches sets the switches. RPCTLSRequired, once set, stays set whatever the command says.
//
//	switches | u8 only stricter | u64 restores
type SetSwitches struct {
	// Switches are the new positions.
	Switches Switches
	// OnlyStricter keeps a switch that is stricter already.
	OnlyStricter bool
	// Restores, if not 0, is the [View.SwitchesVersion] at which a broker has seen these switches. It
	// brings back what a recovery of the metadata has lost: if the version is lower now, the command
	// raises it and acts as with OnlyStricter, and otherwise it changes nothing.
	Restores uint64
}

func (*SetSwitches) number() number { return numberSetSwitches }

func (w *SetSwitches) fields(c *coder) {
	codeSwitches(c, &w.Switches)
	c.bool(&w.OnlyStricter)
	code64(c, &w.Restores)
}

func (w *SetSwitches) apply(d *draft) Result {
	s := &d.security
	if r := d.needSecurity("a security switch"); r.Code != OK || w.Restores != 0 && w.Restores <= s.switchesVersion {
		return r
	}
	s.switches = s.switches.Stricter(w.Switches)
	if !w.OnlyStricter && w.Restores == 0 {
		s.switches.Authorizer = w.Switches.Authorizer
	}
	s.switchesVersion = max(s.switchesVersion+1, w.Restores)
	return Result{}
}

// Switches returns the switches as the metadata has them. A broker may be stricter.
func (v *View) Switches() Switches { return v.security.switches }

// SwitchesVersion counts how often the switches were set.
func (v *View) SwitchesVersion() uint64 { return v.security.switchesVersion }
