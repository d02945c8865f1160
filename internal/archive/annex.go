package archive

import (
	"encoding/json"
	"errors"
	"io"
)

// annex is a second JSON value in the document of a state or a root. A reader without annexes rejects an unknown field, but
// stops after the first value. So the annex has only what a restore can do without, and its own
// unknown fields are ignored.
type annex struct {
	// These are a state's.
	Topics  map[string]topicAnnex `json:"topics,omitempty"`
	LeftOut map[string]Omission   `json:"left_out,omitempty"`

	// CompleteDeletions is a root's, and has the IDs of topics.
	CompleteDeletions map[string]bool `json:"complete_deletions,omitempty"`
}

type topicAnnex struct {
	Replicas int      `json:"replicas"`
	Own      []string `json:"own_settings,omitempty"`
}

// Omission says why a point lacks a topic that the cluster had.
type Omission string

// The omissions.
const (
	NotArchived      Omission = "not archived" // millrace.archive.backup is false
	NotSelected      Omission = "not selected" // by a backup's --exclude, or for its two underscores
	DeletedMeanwhile Omission = "deleted"      // before a backup had read it
)

func (s State) annex() annex {
	a := annex{Topics: map[string]topicAnnex{}, LeftOut: s.LeftOut}
	for _, t := range s.Topics {
		if t.HasLayout() {
			a.Topics[t.Name] = topicAnnex{Replicas: t.Replicas, Own: t.Own}
		}
	}
	return a
}

// HasLayout reports whether the point has the topic's Replicas and Own. One without an annex has neither.
func (t Topic) HasLayout() bool { return t.Replicas > 0 }

// Digest tells states apart, also by their annexes.
func (s State) Digest() string { return Digest([]any{s, s.annex()}) }

func (r Root) annex() annex {
	a := annex{CompleteDeletions: map[string]bool{}}
	for _, d := range r.Deleted {
		if d.Complete {
			a.CompleteDeletions[d.ID] = true
		}
	}
	return a
}

// marshal returns the JSON of a document, and after it the annex, if its kind has one.
func marshal(document any) ([]byte, error) {
	body, err := json.Marshal(document)
	if err != nil {
		return nil, err
	}
	annexed, hasAnnex := document.(interface{ annex() annex })
	if !hasAnnex {
		return body, nil
	}

	rest, err := json.Marshal(annexed.annex())
	return append(body, rest...), err
}

// readAnnex fills in a document from what follows it, if its kind has an annex.
func readAnnex(d *json.Decoder, document any) error {
	annexed, hasAnnex := document.(interface{ setAnnex(annex) })
	if !hasAnnex {
		return nil
	}

	var text json.RawMessage
	err := d.Decode(&text)
	if errors.Is(err, io.EOF) {
		// The document has no annex.
		return nil
	}
	if err != nil {
		return err
	}

	var a annex
	if err := json.Unmarshal(text, &a); err != nil {
		return err
	}
	annexed.setAnnex(a)
	return nil
}

func (s *State) setAnnex(a annex) {
	s.LeftOut = a.LeftOut
	for i := range s.Topics {
		t := &s.Topics[i]
		t.Replicas = a.Topics[t.Name].Replicas
		t.Own = a.Topics[t.Name].Own
	}
}

func (r *Root) setAnnex(a annex) {
	for i := range r.Deleted {
		d := &r.Deleted[i]
		d.Complete = a.CompleteDeletions[d.ID]
	}
}
