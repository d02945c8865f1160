package erasure

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
)

// Digest identifies what a plan chooses. A front end that plans once to show and once more to begin compares the two.
// A key can be guessed from it, so it belongs in no log.
func (p *Plan) Digest() string {
	sum := sha256.New()
	for _, t := range p.where(isTouched) {
		fmt.Fprintf(sum, "topic %x %d %q\n", t.ID, t.kind, slices.Sorted(maps.Keys(t.keys)))

		for index, part := range t.partitions {
			for _, offset := range slices.Sorted(maps.Keys(part.records)) {
				fmt.Fprintf(sum, "record %d %d %d\n", index, offset, part.records[offset].term)
			}
		}
	}
	return hex.EncodeToString(sum.Sum(nil))
}
