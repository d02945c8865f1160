package live

import "slices"

// SchemaWarnings collects what the registry warns of. Most come from a dry run, but a schema that depends on
// another change gets them only when it is registered.
type SchemaWarnings struct {
	all   []string
	taken int
}

func (w *SchemaWarnings) add(subject string, warnings []string) {
	for _, warning := range warnings {
		text := "schema " + subject + ": " + warning
		if !slices.Contains(w.all, text) {
			w.all = append(w.all, text)
		}
	}
}

// Take returns those that no earlier call has returned.
func (w *SchemaWarnings) Take() []string {
	unseen := w.all[w.taken:]
	w.taken = len(w.all)
	return unseen
}
