package process

import (
	"fmt"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// errOnLoopback is the answer to a fault that needs machines of their own.
var errOnLoopback = fmt.Errorf("%w: on loopback, the brokers share a network, a disk and a user", stage.ErrCannotPlay)

// NewOnLoopback is [New] for a stage that needs no root. Each broker has a loopback address and a
// directory of its own. The stage cannot play faults of links, disks or owners.
func NewOnLoopback(programs Programs, text story.Story, label string) (*Stage, error) {
	return newStage(programs, text, label, (*Stage).shareMachine)
}

// shareMachine reserves ports, and returns a loopback address for each machine.
func (s *Stage) shareMachine() (hosts []string, err error) {
	reserved, err := localcluster.FreePorts(2)
	if err != nil {
		return nil, err
	}

	// The port after that of Kafka stays free for a second listener.
	s.ports = reserved[0]
	s.ports.RPC = reserved[1].RPC

	for number := 1; number <= maxMachines; number++ {
		hosts = append(hosts, fmt.Sprintf("127.0.0.%d", number))
	}
	return hosts, nil
}

// isOnLoopback reports whether the stage is from NewOnLoopback.
func (s *Stage) isOnLoopback() bool { return s.network == nil }

// commandOn returns a command that runs on a machine, or on machines.Host, as the brokers' user.
func (s *Stage) commandOn(number int, command []string) []string {
	switch {
	case s.isOnLoopback():
		return command
	case number == machines.Host:
		return asNobody(command)
	default:
		return s.network.Wrap(number, asNobody(command))
	}
}
