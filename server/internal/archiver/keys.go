package archiver

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// This file decides with which key a round writes, and what it says about clear objects. Nothing in it
// does I/O.

// keyFacts is what the controller knows before a round writes anything. A key is named by its ID, and
// "" stands for none.
type keyFacts struct {
	// begun is set once the archive has a point, and inUse is that point's key.
	begun bool
	inUse string
	// wanted is the first key in the controller's own file.
	wanted string
	// firstKeys has the same for each broker that has responded, of the cluster's brokers.
	firstKeys map[metadata.NodeID]string
	brokers   []metadata.NodeID
	// levelErr says why the cluster's level allows no encryption, or is nil.
	levelErr error
}

// keyPlan says with which key a round writes.
type keyPlan struct {
	// rotates is set if the round takes a new data key, under the wanted key.
	rotates bool
	// waiting says why the archive does not have the wanted key yet, or is "".
	waiting string
}

// needsFirstKeys reports whether planKey needs the keys of the other brokers.
func (f keyFacts) needsFirstKeys() bool { return !f.begun || f.wanted != f.inUse }

// planKey decides whether a round changes the key. It fails if the round may write nothing.
func planKey(f keyFacts) (keyPlan, error) {
	switch {
	case !f.needsFirstKeys():
		return keyPlan{}, nil
	case !f.begun:
		return planFirstKey(f)
	}

	if f.levelErr != nil {
		return keyPlan{waiting: notInUse(f.wanted, f.levelErr.Error())}, nil
	}

	// A broker without the new key could no longer upload or serve tiered records, and one with another
	// first key would change it back once it leads the metadata group.
	if others := f.withOtherKey(f.brokers); others != "" {
		return keyPlan{waiting: notInUse(f.wanted, mustBeFirst+", and "+others)}, nil
	}
	return keyPlan{rotates: true}, nil
}

// planFirstKey is planKey for an archive without a point. That begins in the clear only once every broker has
// said that it has no key. With a key it does not wait for silent brokers, which later tell if theirs differ.
func planFirstKey(f keyFacts) (keyPlan, error) {
	asked := f.brokers
	if f.wanted != "" {
		asked = slices.Sorted(maps.Keys(f.firstKeys))
	}

	if others := f.withOtherKey(asked); others != "" {
		return keyPlan{}, fmt.Errorf("the archive begins once all brokers have the same --archive-key-file; the metadata leader has %s, and %s",
			nameKey(f.wanted), others)
	}

	if f.wanted == "" {
		return keyPlan{}, nil
	}
	return keyPlan{rotates: true}, f.levelErr
}

// withOtherKey describes those of some brokers that are not known to have the wanted key first, or returns "".
func (f keyFacts) withOtherKey(nodes []metadata.NodeID) string {
	var others []string
	for _, node := range nodes {
		key, responded := f.firstKeys[node]
		switch {
		case !responded:
			others = append(others, fmt.Sprintf("broker %d does not respond", node))
		case key != f.wanted:
			others = append(others, fmt.Sprintf("broker %d has %s", node, nameKey(key)))
		}
	}
	return strings.Join(others, ", ")
}

const mustBeFirst = "it must be the first in the --archive-key-file of all brokers"

func notInUse(key, why string) string { return fmt.Sprintf("key %s is not in use yet: %s", key, why) }

func nameKey(id string) string {
	if id == "" {
		return "no key"
	}
	return "key " + id
}

// errBeginsInTheClear is that of a broker with a key, whose controller has not heard of that.
var errBeginsInTheClear = errors.New("it has a key, and the metadata leader would begin the archive without one; give all brokers the same --archive-key-file")

// clearFacts is what decides whether the store still has clear objects of earlier points.
type clearFacts struct {
	// base is the ClearPoints of the point before, and baseWasClear says that this needs a clear object.
	base         archive.ClearPoints
	baseWasClear bool
	// next has the number and time of the new point, and nextIsClear says that this needs a clear object.
	next        archive.ClearPoints
	nextIsClear bool
	// keptFrom is archive.Findings.KeptFrom of the controller's last sweep.
	keptFrom int64
}

// clearPoints returns the new root's ClearPoints.
func clearPoints(f clearFacts) archive.ClearPoints {
	switch {
	case f.nextIsClear:
		// The root itself shows that.
		return archive.ClearPoints{}
	case f.baseWasClear:
		return f.next
	case f.keptFrom >= f.base.Next:
		// Only a sweep proves that they are gone, and not the time.
		return archive.ClearPoints{}
	}
	return f.base
}

// describeEncryption returns the status of a point's encryption. keep is millrace.archive.keep.ms.
func describeEncryption(p *published, keep time.Duration) tags.ArchiveEncryption {
	e := tags.ArchiveEncryption{Key: p.Key()}
	switch earlier := p.root.ClearPoints; {
	case !p.Encrypted():
	case p.root.HasClear():
		e.State = tags.EncryptionRewriting
		e.ClearPartitions = p.root.ClearPartitions()
	case earlier.Next > 0:
		e.State = tags.EncryptionExpiring
		e.ClearUntil = earlier.Time.Add(keep + keep/sweepsPerKeep)
	default:
		e.State = tags.EncryptionComplete
	}
	return e
}
