package story

import (
	"errors"
	"fmt"
	"slices"
)

// The loads, each of which has a checker. A load goes on until FinishLoads, or else until the story ends. Its
// clients pause for about the duration between two requests: 200ms suits virtual time, and 50ms processes.
const (
	// StartRecords starts idempotent producers, one that sends each batch once, readers, a group that commits,
	// and a watch of high watermarks and committed offsets. Each producer sends 12 records for each pause. The
	// load has its topic to itself, and none of its records may expire.
	StartRecords Kind = "start a load of records on {topic} with pauses of {duration}"
	// StartStock starts a load of records at full speed, with the clients of an ordinary application. They have
	// their library's defaults, and any error that they show is a violation.
	StartStock Kind = "start a load of stock clients on {topic}"

	// The other loads create their own topics, so all brokers must run. In StartFavoring, a third of the
	// transactions make one move.
	StartTransactions Kind = "start a load of transactions with pauses of {duration}"
	StartFavoring     Kind = "start a load of transactions with pauses of {duration} that favors {move}"
	StartQueue        Kind = "start a load of queues with pauses of {duration}"
	// StartKeys starts conditional appends, reads by key, and scheduled records.
	StartKeys Kind = "start a load of keys with pauses of {duration}"
	// StartRepeats schedules a few records that repeat. The duration is whole seconds.
	StartRepeats Kind = "start records that repeat every {duration}"
	// StartProjection starts a writer of transactions, and a projection of its records with a standby. Now and
	// then an instance is restarted, or cut off for a while.
	StartProjection Kind = "start a projection with pauses of {duration}"
	// StartErasures writes the records of people to a plain, a compacted and a keyed topic, and runs millrace erase for some.
	StartErasures Kind = "start a load of erasures with pauses of {duration}"
	// StartArchiveCheck gives the brokers an archive from their first start. It tiers the topics of the loads
	// of queues and transactions, and reads their old records. It is the last load to start, and so to finish.
	StartArchiveCheck Kind = "start a check of the archive with pauses of {duration}"

	// ExpectWrites waits until a majority of the brokers serves. Each partition with a load of records must then
	// acknowledge one within the duration.
	ExpectWrites Kind = "expect writes within {duration}"
	// AwaitLoads waits until each load has gone on, and the transactions that are open have ended. It needs
	// majorities. A later fault might free what is stuck, so it belongs between two faults.
	AwaitLoads Kind = "wait for the loads"
	// AwaitMoves waits until the load of transactions has made a move so often since its start.
	AwaitMoves Kind = "wait for {count} moves of {move}"
	// AwaitRecords waits until the loads of records have had so many acknowledged since their starts.
	AwaitRecords Kind = "wait for {count} million records"
	// FinishLoads ends all loads in order, and has their checkers judge them.
	FinishLoads Kind = "finish the loads"
)

// LoadKinds lists the steps of loads. Of these, [Generate] draws only StartRepeats, StartProjection and StartErasures.
var LoadKinds = []Kind{
	StartRecords, StartStock, StartTransactions, StartFavoring, StartQueue, StartKeys, StartRepeats, StartProjection, StartArchiveCheck,
	StartErasures, ExpectWrites, AwaitLoads, AwaitMoves, AwaitRecords, FinishLoads,
}

// Moves are the unusual ways to end a transaction, which package txnload describes. A zombie cannot be favored.
var Moves = []string{"abandon", "successor", "race", "late-end", "late-batch", "deadline", "zombie"}

// transactionsInput is the topic of that load which a story may name.
const transactionsInput = "txn-input"

// has reports whether a load runs that a step of one of these kinds has started.
func (now *Situation) has(kinds ...Kind) bool {
	return slices.ContainsFunc(now.Loads, func(start Step) bool { return slices.Contains(kinds, start.Kind) })
}

// checkLoad returns an error unless the loads are as a step needs them.
func (now *Situation) checkLoad(step Step) error {
	topic := now.Topics[step.Topic]
	changesRecords := slices.Contains([]Kind{Write, LimitSize, LimitAge, Compact, Recreate, LeaveTopic, StartRecords, StartStock}, step.Kind)
	startsClient := step.Kind.Has("library") || step.startsProgram()
	hasTransactions := now.has(StartTransactions, StartFavoring)

	switch {
	case topic != nil && topic.HasLoad && (changesRecords || startsClient):
		return fmt.Errorf("a load has %s to itself", step.Topic)
	case (step.Kind == StartRecords || step.Kind == StartStock) && topic != nil && topic.HasClients:
		return fmt.Errorf("%s has clients", step.Topic)
	case step.Kind == StartFavoring && step.Move == "zombie":
		return errors.New("a zombie cannot be favored")
	case step.Kind == AwaitMoves && !hasTransactions:
		return errors.New("no load of transactions runs")
	case step.Kind == StartArchiveCheck && !now.has(StartQueue):
		return errors.New("no load of queues runs")
	case (step.Kind == ExpectWrites || step.Kind == AwaitRecords) && !now.has(StartRecords):
		return errors.New("no load of records runs")
	case (step.Kind == AwaitLoads || step.Kind == FinishLoads) && len(now.Loads) == 0:
		return errors.New("no load runs")
	}
	return nil
}

// changeLoads notes what a step does to the loads.
func (now *Situation) changeLoads(step Step) {
	switch step.Kind {
	case StartRecords, StartStock:
		now.Topics[step.Topic].HasLoad = true
		now.Loads = append(now.Loads, step)
	case StartTransactions, StartFavoring:
		now.Topics[transactionsInput] = &Topic{Partitions: 3, HasLoad: true}
		now.Loads = append(now.Loads, step)
	case StartQueue, StartKeys, StartRepeats, StartProjection, StartErasures, StartArchiveCheck:
		now.Loads = append(now.Loads, step)
	case FinishLoads:
		now.Loads = nil
	}
}
