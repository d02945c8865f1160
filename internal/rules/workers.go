package rules

import "strconv"

// Workers are those of a queue. The ones that use the HTTP API are no members of its group, and cannot
// be counted.
type Workers struct {
	Members int
	HTTP    bool
}

// Any reports whether the queue has a worker.
func (w Workers) Any() bool { return w.Members > 0 || w.HTTP }

// State returns "Active" for a queue with workers, and otherwise "Idle".
func (w Workers) State() string {
	if w.Any() {
		return "Active"
	}
	return "Idle"
}

// String returns a text such as "2", "HTTP" or "2+HTTP".
func (w Workers) String() string {
	members := strconv.Itoa(w.Members)
	switch {
	case !w.HTTP:
		return members
	case w.Members == 0:
		return "HTTP"
	}
	return members + "+HTTP"
}
