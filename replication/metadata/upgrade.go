package metadata

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// SetLevel finalizes an upgrade: it raises the cluster's target level. The level comes into force
// when every registered broker has sent [ConfirmLevel] or was unregistered.
//
// The leader calls [View.CheckUpgrade] before it appends the command. The state machine does not
// look at the brokers again: a broker of an earlier release stops at this command whether it is
// rejected or not, so once it is in the log there is no way back, and the state must say so.
//
//	i32 level
type SetLevel struct {
	// Level is the new target. The present one changes nothing, and a lower one is rejected.
	Level Level
}

func (*SetLevel) number() number { return numberSetLevel }

func (s *SetLevel) fields(c *coder) { codeLevel(c, &s.Level) }

// codeLevel codes a level. A broker cannot follow the log of a cluster above its newest level.
func codeLevel(c *coder, l *Level) {
	code32(c, l)
	if c.err == nil && *l > NewestLevel {
		c.err = fmt.Errorf("%w: cluster level %d, and this version supports up to level %d",
			ErrUnknownCommand, *l, NewestLevel)
	}
}

func (s *SetLevel) apply(d *draft) Result {
	if s.Level < d.TargetLevel() {
		return levelFalls(s.Level, d.TargetLevel())
	}

	// The bootstrap sets the first level before any topic exists. Several founders begin at the
	// floor, and raise that level once all have joined.
	isFounding := d.TargetLevel() == BaseLevel && d.TopicCount() == 0
	isRaisedByFounders := d.founders > 0 && s.Level >= SafeDefaultsLevel
	if isFounding && s.Level >= HealthLevel || isRaisedByFounders {
		d.firstLevel = s.Level
	}

	if s.Level > d.TargetLevel() {
		d.targetLevel, d.confirmed = s.Level, table[Incarnation]{}
		d.settleLevel()
	}
	return Result{}
}

func levelFalls(asked, target Level) Result {
	return reject(InvalidLevel, "the cluster is finalized at level %d and cannot go to level %d: "+
		"a level never falls", target, asked)
}

// ConfirmLevel reports that a broker has durably raised the FORMAT of its data directory, so that
// no release below the level opens it any more.
//
//	i32 node | u64 incarnation | i32 level
type ConfirmLevel struct {
	// Node is the broker.
	Node NodeID
	// Incarnation is its disk. A late copy of the command says nothing about another one.
	Incarnation Incarnation
	// Level is the target level that the broker has applied.
	Level Level
}

func (*ConfirmLevel) number() number { return numberConfirmLevel }

func (l *ConfirmLevel) fields(c *coder) {
	code32(c, &l.Node)
	code64(c, &l.Incarnation)
	codeLevel(c, &l.Level)
}

func (l *ConfirmLevel) apply(d *draft) Result {
	b, ok := d.Broker(l.Node)
	if ok && b.Incarnation == l.Incarnation && l.Level == d.TargetLevel() && !d.Confirmed(b) {
		d.confirmed = tablePut(d.confirmed, incarnationKey(l.Incarnation), l.Incarnation)
		d.settleLevel()
	}
	return Result{}
}

// settleLevel puts the target level in force if no broker has yet to confirm it. The level is
// stored and not derived, or a broker that joins later would take it back.
func (d *draft) settleLevel() {
	for b := range d.Brokers() {
		if !d.Confirmed(b) {
			return
		}
	}
	d.level, d.confirmed = d.targetLevel, table[Incarnation]{}
}

// Confirmed reports whether the target level does not wait for a broker.
func (v *View) Confirmed(b *Broker) bool {
	_, confirmed := tableGet(v.confirmed, incarnationKey(b.Incarnation))
	return confirmed || v.Level() == v.TargetLevel()
}

// CheckUpgrade returns a *[Refusal] unless the cluster can be finalized at a level: [InvalidLevel]
// if that is below the target or some broker lacks it, and [BrokerAway] if up is false for some
// broker. The target level itself always passes, so that finalizing can be repeated. The brokers in
// without are not checked.
func (v *View) CheckUpgrade(level Level, up func(*Broker) bool, without ...NodeID) error {
	switch {
	case level < v.TargetLevel():
		return levelFalls(level, v.TargetLevel()).Err()
	case level == v.TargetLevel():
		return nil
	case level > NewestLevel:
		return reject(InvalidLevel, "level %d is unknown: this version supports levels %d to %d",
			level, BaseLevel, NewestLevel).Err()
	}
	var old, away []NodeID
	for b := range v.Brokers() {
		if slices.Contains(without, b.Node) {
			continue
		}
		if _, highest := SplitVersion(b.Version); highest < level {
			old = append(old, b.Node)
		} else if !up(b) {
			away = append(away, b.Node)
		}
	}
	switch {
	case len(old) > 0:
		return reject(InvalidLevel, "level %d is not supported by %s: upgrade every broker first",
			level, nameBrokers(old)).Err()
	case len(away) > 0:
		return reject(BrokerAway, "level %d needs every broker, and there is no response from %s: "+
			"start what is down, or remove it with millrace cluster decommission", level, nameBrokers(away)).Err()
	}
	return nil
}

// CheckVersion returns a *[Refusal] if the version of a broker lacks this level, to which its
// cluster is finalized.
func (l Level) CheckVersion(node NodeID, version string) error {
	return l.checkVersion(node, version).Err()
}

// checkVersion rejects with Malformed, on which a broker of any level logs the text and retries. Retired
// or RolledBack would make it give up its incarnation, and with that every replica.
func (l Level) checkVersion(node NodeID, version string) Result {
	if _, highest := SplitVersion(version); highest < l {
		return reject(Malformed, "the cluster is finalized at level %d, and broker %d runs a version that "+
			"supports only up to level %d: start it with a newer version of millrace", l, node, highest)
	}
	return Result{}
}

// nameBrokers returns "broker 1" or "brokers 1, 2".
func nameBrokers(nodes []NodeID) string {
	names := make([]string, len(nodes))
	for i, node := range nodes {
		names[i] = strconv.Itoa(int(node))
	}
	if len(nodes) == 1 {
		return "broker " + names[0]
	}
	return "brokers " + strings.Join(names, ", ")
}
