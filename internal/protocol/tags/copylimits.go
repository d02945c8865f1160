package tags

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// The flags that the commands about limits share.
const (
	NodeFlag     = "--node"
	ThrottleFlag = "--throttle"
)

// CopyLimit is an entry of "copy_limits" in a broker's status: a throttle that holds for it now.
type CopyLimit struct {
	Broker int32 `json:"broker"`
	// Rate is in bytes a second.
	Rate   int64       `json:"rate"`
	Source LimitSource `json:"source"`
	// Key is the setting, which limits either sending or receiving. A move's throttle has none, and limits both.
	Key string `json:"key,omitempty"`
}

// LimitSource says where a CopyLimit comes from.
type LimitSource string

// The sources.
const (
	LimitOfMove    LimitSource = "move"    // the lowest throttle of the broker's moves
	LimitOfBroker  LimitSource = "broker"  // set for this broker
	LimitOfCluster LimitSource = "cluster" // set for all brokers
	LimitOfStart   LimitSource = "static"  // the broker was started with it
)

// OnSending reports whether the limit holds for what the broker sends.
func (l CopyLimit) OnSending() bool { return l.Key != protocol.FollowerRateKey }

// OnReceiving reports whether the limit holds for what the broker receives.
func (l CopyLimit) OnReceiving() bool { return l.Key != protocol.LeaderRateKey }

// String gives the rate, and where it comes from.
func (l CopyLimit) String() string {
	rate := rules.HumanSize(l.Rate) + "/s"
	switch l.Source {
	case LimitOfMove:
		return fmt.Sprintf("%s by the throttle of a move on broker %d", rate, l.Broker)
	case LimitOfCluster:
		return fmt.Sprintf("%s by %s of all brokers", rate, l.Key)
	case LimitOfStart:
		return fmt.Sprintf("%s by %s, with which broker %d was started", rate, l.Key, l.Broker)
	}
	return fmt.Sprintf("%s by %s of broker %d", rate, l.Key, l.Broker)
}

// CopyLimits is a list of throttles. Of several on one broker the lowest holds.
type CopyLimits []CopyLimit

// Where returns the limits for which keep is true.
func (all CopyLimits) Where(keep func(CopyLimit) bool) CopyLimits {
	return slices.DeleteFunc(slices.Clone(all), func(l CopyLimit) bool { return !keep(l) })
}

// Below returns the limits that are lower than a rate. For [rules.NoThrottle] those are all.
func (all CopyLimits) Below(rate int64) CopyLimits {
	return all.Where(func(l CopyLimit) bool { return rate == rules.NoThrottle || l.Rate < rate })
}

// Lowest returns the limit with the lowest rate. Of an empty list it has the rate 0.
func (all CopyLimits) Lowest() CopyLimit {
	if len(all) == 0 {
		return CopyLimit{}
	}
	return slices.MinFunc(all, func(a, b CopyLimit) int { return cmp.Compare(a.Rate, b.Rate) })
}

// RaiseTo returns the remedy that gives all limits a rate, or with [rules.NoThrottle] removes them.
func (all CopyLimits) RaiseTo(rate int64) Remedy {
	var commands []Command
	var ofMoves bool
	for _, l := range all {
		switch {
		case l.Source == LimitOfMove:
			ofMoves = true
		case l.Source == LimitOfStart && rate == rules.NoThrottle:
			return Fix(CauseSetting, "remove "+l.Key+" from the broker's settings").On(l.Broker).ThenRestart()
		default:
			command := l.alter(rate)
			if !slices.ContainsFunc(commands, func(c Command) bool { return slices.Equal(c.Args, command.Args) }) {
				commands = append(commands, command)
			}
		}
	}

	purpose := "raise the throttle"
	word := strconv.FormatInt(rate, 10)
	if rate == rules.NoThrottle {
		purpose = "remove the throttle"
		word = "none"
	}
	if !ofMoves {
		return Run(purpose, commands...)
	}

	// This command comes last, because it fails while a setting is lower.
	commands = append(commands, Millrace("cluster", "move", ThrottleFlag, word))
	return Run(purpose, commands...).WithNote("a command that still runs gives its own to the moves that it begins later")
}

// alter returns the command that gives the limit's setting another rate, or removes it.
func (l CopyLimit) alter(rate int64) Command {
	args := []string{"cluster", "config", "set", fmt.Sprintf("%s=%d", l.Key, rate)}
	if rate == rules.NoThrottle {
		args = []string{"cluster", "config", "delete", l.Key}
	}
	if l.Source != LimitOfCluster {
		args = append(args, NodeFlag, fmt.Sprint(l.Broker))
	}
	return Millrace(args...)
}
