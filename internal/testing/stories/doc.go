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
//	moves.go      Maintenance: which copy was too fast or too large, and which throttle is left over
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
//	upkeep.go    the steps of maintenance, with those that move partitions in movers.go
//	trials.go    trying out a new topic, and the partitions after a stop
//	operator.go  following the remedies of cluster health
//	watch.go     asking the brokers every two seconds, and judging the properties
//	records.go   writing a backlog, and reading everything at the end
//	replicas.go  comparing the segment files of all replicas with the ledger
//	loads.go     starting and judging loads, which are in workloads.go, archive.go, projection.go, repeats.go and erasures.go
//	stock.go     the load of clients with their defaults, and its gaps
//	security.go  the steps of a secure cluster, and of securing one
//	script.go    the order of steps: what happens meanwhile, and which broker has which number
//	faults.go    the steps of the stories of faults, whose requests are in requests.go
//	expect.go    expectations, with expect_*.go and the questions.go that they ask
//
// # Adding a story of a fault
//
// Copy a story in the folder faults, and name it by a new id, which docs/internals/fault-tests.md lists:
//
//	# A leader is cut off from its followers, while clients still reach it.
//	begin with 3 brokers
//	put orders with 3 replicas under load, with pauses of 10ms
//	start a load of transactions with pauses of 100ms
//
//	let broker 1 be the leader of orders/0
//	cut brokers 1 from 2,3
//	expect writes within 5s
//
// The loads and the ending judge the records of any story, so it needs to expect only what is special to
// its fault. Package story lists the steps. Play it with make chaos ONLY=N1, and see it fail once: if a planted
// bug does that, add the pair to virtual/planted_test.go, and the bug to the Makefile's FAULT_BUGS.
//
// # Adding a step, such as a new kind of fault
//
// Give it a form in package story, and a case in steps.go or faults.go, or a method in expect.go. A step that
// seeds are to draw needs an event in the generator. If it is a fault, facts.go must know whether a broker
// can work with it, and a stage that lacks the means must return [stage.ErrCannotPlay].
package stories
