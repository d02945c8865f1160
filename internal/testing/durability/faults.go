package durability

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Mark names a checked property, as the fault catalog does.
type Mark string

// The properties; the package comment says what they mean.
const (
	NL Mark = "NL"
	OI Mark = "OI"
	NP Mark = "NP"
	MN Mark = "MN"
	ND Mark = "ND"
	LV Mark = "LV"
	TX Mark = "TX"
	QU Mark = "QU"
	AR Mark = "AR"
	KY Mark = "KY"
	SC Mark = "SC"
	PR Mark = "PR"
	ER Mark = "ER"
	// CE is any other violation: an error that no client should get, or a broker that exits
	// unexpectedly.
	CE Mark = "CE"
)

// maxExamples bounds how many violations of a property are described.
const maxExamples = 8

// Faults collects violations. Its methods may be called concurrently.
type Faults struct {
	mu       sync.Mutex
	counts   map[Mark]int
	examples map[Mark][]string
}

// NewFaults returns an empty collection.
func NewFaults() *Faults {
	return &Faults{counts: map[Mark]int{}, examples: map[Mark][]string{}}
}

// Add records a violation.
func (f *Faults) Add(m Mark, format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counts[m]++
	if len(f.examples[m]) < maxExamples {
		f.examples[m] = append(f.examples[m], fmt.Sprintf(format, args...))
	}
}

// Counts returns how often each property was violated.
func (f *Faults) Counts() map[Mark]int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.counts)
}

// First describes the first violation of each property.
func (f *Faults) First() map[Mark]string {
	f.mu.Lock()
	defer f.mu.Unlock()

	first := map[Mark]string{}
	for m, examples := range f.examples {
		first[m] = examples[0]
	}
	return first
}

// Err describes all violations. It is nil if there is none.
func (f *Faults) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.counts) == 0 {
		return nil
	}
	var b strings.Builder
	for _, m := range slices.Sorted(maps.Keys(f.counts)) {
		fmt.Fprintf(&b, "%s broken %d times:\n", m, f.counts[m])
		for _, example := range f.examples[m] {
			fmt.Fprintf(&b, "  %s\n", example)
		}
	}
	return fmt.Errorf("promises broken: %s", strings.TrimSpace(b.String()))
}
