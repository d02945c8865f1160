// Package stories plays stories, and judges a cluster as its users meet it:
//
//	result := stories.Play(ctx, aStage, story.Generate(seed, story.Repertoire{}), stories.Options{})
//
// Package story has the text, and package stage says what the machines must do. The player knows what
// the story has done to the machines, and what any client can ask the brokers. It shares no rule with
// the product. docs/internals/fault-tests.md describes the properties.
//
// These files do no I/O:
//
//	facts.go      what the story has done to the machines, and which of them can work together
//	groups.go     where the partitions and the metadata are, and whether they have majorities
//	reports.go    what the clients have reported, and when
//	books.go      Records: what goes into the ledger of package durability, and which rule its marks are
//	calls.go      Calls: whether a service's callers were told the truth
//	handlings.go  Handlers: which worker had which partition when
//	progress.go   Progress: which client is overdue
//	bounds.go     Bounds: which log is too large or too old, and which follower is overdue
//	choices.go    Choice: which record had to stay, since nobody has chosen to delete it
//	margin.go     Margin: what the cluster survives, and what it could
//	advice.go     Advice: which remedy applies, and whether it is true
//
// These act:
//
//	play.go      a run from its first step to its last
//	ending.go    what follows the last step
//	steps.go     what each step does
//	machines.go  starting and stopping brokers, and setting their faults
//	clients.go   starting clients, and taking their reports
//	commands.go  the steps that are commands
//	mistakes.go  the steps that are ordinary mistakes
//	operator.go  following the remedies of cluster health
//	watch.go     asking the brokers every two seconds, and judging the properties
//	records.go   writing a backlog, and reading everything at the end
//	replicas.go  comparing the segment files of all replicas with the ledger
//	loads.go     starting and judging loads, which are in workloads.go
//
// To add a kind of step, give it a form in package story, a case in steps.go, and an event in the
// generator. If it is a fault, facts.go must know whether a broker can work with it.
package stories
