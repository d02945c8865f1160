package schemacopy

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// withTargetIDs returns the source with the id that each schema's GUID has in the target, or else with
// the target's next free id.
func withTargetIDs(source, target *schemas.Dump) (*schemas.Dump, error) {
	inTarget := newSide(target)
	lastID := max(target.LastID, inTarget.highestID())

	idOfGUID := map[string]int32{}
	for _, id := range slices.Sorted(maps.Keys(target.Meanings)) {
		idOfGUID[target.Meanings[id].GUID] = id
	}

	renumbered := &schemas.Dump{Settings: source.Settings, Hidden: source.Hidden}
	for _, v := range source.Whole() {
		guid := strings.ToLower(v.GUID)
		there, exists := inTarget.at[v.Place()]

		switch {
		case guid == "":
			return nil, fmt.Errorf("%s has no GUID, so no record could find it under a new id; import it with its own id", v)
		case exists && target.Meanings[there.ID].GUID == guid:
			// After an import a GUID may have several ids, and a version must keep the one that it has.
			v.ID = there.ID
		case idOfGUID[guid] != 0:
			v.ID = idOfGUID[guid]
		case lastID == math.MaxInt32:
			return nil, errors.New("the target has no id left for a new schema")
		default:
			lastID++
			v.ID = lastID
			idOfGUID[guid] = lastID
		}
		renumbered.Versions = append(renumbered.Versions, v)
	}
	return renumbered, nil
}
