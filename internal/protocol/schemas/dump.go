package schemas

import (
	"slices"
)

// DumpPath is Millrace's own route for copies: GET returns a Dump, and POST takes an Entry.
const DumpPath = "/schemas/dump"

// Dump is a registry at one time. Archives store it, so its JSON never changes.
type Dump struct {
	LastID int32 `json:"last_id"`
	// Versions are in the order of subject and number. Only the first with each id needs its text
	// and references.
	Versions []Version `json:"versions"`
	// Settings are by subject; "" has the global ones.
	Settings map[string]Settings `json:"settings"`
	// Meanings has every id that was ever used. It is there on request.
	Meanings map[int32]Meaning `json:"meanings,omitempty"`
	// Hidden counts the subjects that the caller may not describe.
	Hidden int `json:"hidden,omitzero"`
}

// Meaning is what a registry keeps of an id for good.
type Meaning struct {
	GUID     string `json:"guid"`
	Identity []byte `json:"identity"`
}

// Whole returns the versions, each with its text and references.
func (d *Dump) Whole() []Version {
	all, first := slices.Clone(d.Versions), map[int32]Version{}
	for i, v := range all {
		if v.Schema != "" {
			first[v.ID] = v
		} else {
			all[i].Schema, all[i].References = first[v.ID].Schema, first[v.ID].References
		}
	}
	return all
}

// Entry is one step of a copy, and one line of an export: a version, or all settings of a subject.
type Entry struct {
	Version
	Settings Settings `json:"settings,omitzero"`
	// LastID raises the counter of ids.
	LastID int32 `json:"lastId,omitzero"`
	// Remove deletes the version permanently.
	Remove bool `json:"remove,omitzero"`
}
