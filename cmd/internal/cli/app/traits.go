package app

import (
	"context"

	"github.com/spf13/cobra"
)

// Traits are what a command declares about itself, for the help, the settings and the errors.
type Traits struct {
	// Heading is where the top-level help lists the command. Without one it comes last.
	Heading Heading
	// Needs are the permissions that a denial of the command names.
	Needs Needs
	// Local says that the command and those within it ask no cluster. They never read the file of
	// profiles to connect, so a fault in it cannot stop a broker.
	Local bool
	// LocalWithArgument is Local for a command that asks a cluster only for the argument that it lacks.
	LocalWithArgument bool
	// ChangesMetadata says that an unknown outcome is about a topic or a group, and not about records.
	ChangesMetadata bool
	// UsesStore says that an error may be of an archive, about which no broker logs anything.
	UsesStore bool
	// AfterFailure, unless nil, is called once the command's error is printed. The command may not have
	// begun to run, as after an unknown flag, so it gets the words of the command line too.
	AfterFailure func(ctx context.Context, commandLine []string, err error)
}

// Needs is the operation that a command needs on each type of resource. Its first argument names the
// group if it needs one, and else the topic or the transactional id.
//
// It is for the denials that come as a bare code. A command often fails at a lookup before its real
// request, and to ask for Describe would only lead to the next denial.
type Needs struct{ Topic, Group, TxnID, Cluster string }

// Heading is the title of a group of commands in the top-level help.
type Heading string

// The headings of the top-level help.
const (
	RunBrokers     Heading = "Run brokers"
	WorkWithData   Heading = "Work with data"
	OperateCluster Heading = "Operate a cluster"
	SecureCluster  Heading = "Secure a cluster"
	SetUpProgram   Heading = "Set up this program"
)

var headings = []Heading{RunBrokers, WorkWithData, OperateCluster, SecureCluster, SetUpProgram}

type declaration struct {
	Traits
	cmd *cobra.Command
}

// Declare gives a command its traits, and returns it. The help lists the commands under a heading in
// the order of these calls.
func (a *App) Declare(traits Traits, c *cobra.Command) *cobra.Command {
	a.declared = append(a.declared, declaration{traits, c})
	return c
}

func (a *App) traitsOf(c *cobra.Command) Traits {
	for _, d := range a.declared {
		if d.cmd == c {
			return d.Traits
		}
	}
	return Traits{}
}
