package schemas

import ()

// The limits of a schema's references, direct or not.
const (
	MaxReferences = 100
	maxNameBytes  = 1 << 10
)

// Imported is a schema's text, under the name by which another refers to it.
type Imported struct{ Name, Text string }

// Imports returns all that references lead to, each after what it needs.
func Imports(references []Reference, find func(Reference) (Version, error)) (all []Imported, err error) {
	seen := map[string]bool{}
	var visit func([]Reference) error
	visit = func(references []Reference) error {
		for _, r := range references {
			if r.Name == "" || len(r.Name) > maxNameBytes {
				return Errorf(InvalidSchema, "the reference to subject %.80q needs a name of 1 to %d bytes", r.Subject, maxNameBytes)
			} else if seen[r.Name] { // as in Confluent's registry, a name that occurs twice means the first
				continue
			}
			if seen[r.Name] = true; max(len(seen), len(references)) > MaxReferences {
				return Errorf(InvalidSchema, "a schema may refer to %d others at most, directly or not", MaxReferences)
			}
			v, err := find(r)
			if err == nil {
				err = visit(v.References)
			}
			if err != nil {
				return err
			}
			all = append(all, Imported{r.Name, v.Schema})
		}
		return nil
	}
	err = visit(references)
	return all, err
}
