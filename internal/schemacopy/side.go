package schemacopy

import "github.com/millrace/millrace/internal/protocol/schemas"

// side is one registry.
type side struct {
	*schemas.Dump
	at      map[schemas.Place]schemas.Version
	ordered []schemas.Version // each after what it refers to
	has     map[string]bool   // the subjects with versions
}

func newSide(d *schemas.Dump) side {
	s := side{Dump: d, at: map[schemas.Place]schemas.Version{}, has: map[string]bool{}}
	for _, v := range d.Whole() {
		s.at[v.Place()], s.has[v.Subject] = v, true
	}
	seen := map[schemas.Place]bool{}
	var visit func(schemas.Place)
	visit = func(p schemas.Place) {
		if v, exists := s.at[p]; exists && !seen[p] {
			seen[p] = true
			for _, r := range v.References {
				visit(r.Place())
			}
			s.ordered = append(s.ordered, v)
		}
	}
	for _, v := range d.Versions {
		visit(v.Place())
	}
	return s
}
