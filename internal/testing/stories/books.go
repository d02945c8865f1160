package stories

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/testing/durability"
)

// rulesOfMarks has the rule under which a story reports each property of package durability.
var rulesOfMarks = map[durability.Mark]Rule{
	durability.NL: NothingLost,
	durability.OI: OneValue,
	durability.NP: FailureIsTrue,
	durability.MN: NothingSkipped,
	durability.ND: NothingDoubled,
	durability.LV: WriterGoesOn,
	durability.TX: TransactionsHold,
	durability.QU: QueueHolds,
	durability.AR: ArchiveHolds,
	durability.KY: KeysHold,
	durability.SC: SchedulesHold,
	durability.PR: ProjectionHolds,
	durability.ER: ErasuresHold,
	durability.CE: NoStrangeError,
}

// violationsIn returns the first violation of each property, with words that say where it was found.
func violationsIn(faults *durability.Faults, where string) []Violation {
	first := faults.First()

	var found []Violation
	for _, mark := range slices.Sorted(maps.Keys(first)) {
		found = append(found, violation(rulesOfMarks[mark], "%s: %s: %s", mark, where, first[mark]))
	}
	return found
}

// A book is the ledger of one partition that the story's clients write to. Each partition has its own, since
// a story may accept a loss in one, or delete its topic.
type book struct {
	partition int32
	ledger    *durability.Ledger
	faults    *durability.Faults
	// writers are the ledger's producers, by their numbers.
	writers []*client
}

func newBook(partition int) *book {
	b := &book{partition: int32(partition), faults: durability.NewFaults()}
	b.ledger = durability.NewLedgerOf(b.decode, b.faults)
	return b
}

// open gives a writer its number.
func (b *book) open(writer *client) {
	// Whether its library is idempotent is known only once it runs. See holdToPromises.
	b.ledger.Open(len(b.writers), b.partition, durability.Repeated)
	b.writers = append(b.writers, writer)
}

// holdToPromises has the ledger reject the duplicates of idempotent writers. It precedes a check of the records.
// Only the order of one caller's records is promised, which Calls/order judges.
func (b *book) holdToPromises() {
	for number, writer := range b.writers {
		if writer.Idempotent {
			b.ledger.Open(number, b.partition, durability.Once)
		}
	}
}

// decode returns the event of a value that begins with a record's name.
func (b *book) decode(value []byte) (durability.Event, error) {
	name := recordName(string(value[:min(len(value), longestName)]))
	writer, digits, _ := strings.Cut(name, ":")

	producer := slices.IndexFunc(b.writers, func(c *client) bool { return c.Name == writer })
	sequence, err := strconv.ParseUint(digits, 10, 24)
	if producer < 0 || err != nil {
		return durability.Event{}, fmt.Errorf("no client has sent %q", name)
	}
	return durability.Event{Producer: producer, Partition: b.partition, Sequence: int64(sequence)}, nil
}

// eventOf returns the event of a record that a writer has sent.
func (b *book) eventOf(name string) durability.Event {
	e, err := b.decode([]byte(name))
	if err != nil {
		panic(err) // The player has named the writer, and the writer its record.
	}
	return e
}

// violations returns what the ledger has found so far.
func (b *book) violations(id partitionID) []Violation {
	var legend []string
	for number, writer := range b.writers {
		legend = append(legend, fmt.Sprintf("producer %d is %s", number, writer.Name))
	}
	return violationsIn(b.faults, fmt.Sprintf("%s (%s)", id, strings.Join(legend, ", ")))
}
