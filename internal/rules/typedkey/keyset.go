package typedkey

import (
	"encoding/json"
	"slices"
)

// Set finds many typed keys at the cost of one. It only looks up which of them a record may have, and their
// Finders decide.
type Set struct {
	finders []*Finder
	// byForm has the indexes of the finders by their text and their binary form, and byJSON by their normal JSON.
	byForm, byJSON map[string][]int
	hasCompound    bool
}

// NewSet returns a Set for keys that are not empty.
func NewSet(typed []string) *Set {
	set := &Set{byForm: map[string][]int{}, byJSON: map[string][]int{}}
	for i, key := range typed {
		finder := NewFinder([]byte(key))
		set.finders = append(set.finders, finder)

		set.byForm[key] = append(set.byForm[key], i)
		if finder.asBinary != nil {
			form := string(finder.asBinary)
			set.byForm[form] = append(set.byForm[form], i)
		}
		if finder.asJSON != nil {
			normal := normalJSON(finder.typed)
			set.byJSON[normal] = append(set.byJSON[normal], i)
		}
		set.hasCompound = set.hasCompound || finder.compound != nil
	}
	return set
}

// Forms returns the stored forms that the keys have in any topic: their text, and the bytes that it can stand for.
func (set *Set) Forms() map[string]bool {
	forms := make(map[string]bool, len(set.byForm))
	for form := range set.byForm {
		forms[form] = true
	}
	return forms
}

// Stored returns the indexes of the keys for which [Finder.IsStored] holds. One may be repeated.
func (set *Set) Stored(key []byte) []int {
	candidates := slices.Clone(set.byForm[string(key)])
	if set.hasCompound && len(key) <= maxJSONKey && beginsObjectOrArray(key) {
		candidates = append(candidates, set.byJSON[normalJSON(key)]...)
	}
	return slices.DeleteFunc(candidates, func(i int) bool { return !set.finders[i].IsStored(key) })
}

// Decoded is Stored for [Finder.IsDecoded].
func (set *Set) Decoded(d *Decoded) []int {
	if d == nil {
		return nil
	}

	candidates := slices.Clone(set.byForm[string(d.Text)])
	if len(set.byJSON) > 0 {
		candidates = append(candidates, set.byJSON[normalJSON(d.JSON)]...)
	}
	return slices.DeleteFunc(candidates, func(i int) bool { return !set.finders[i].IsDecoded(d) })
}

// normalJSON returns the one spelling that all spellings of a value share.
func normalJSON(text []byte) string {
	normal, _ := json.Marshal(parseJSON(text)) // What was parsed can be encoded.
	return string(normal)
}
