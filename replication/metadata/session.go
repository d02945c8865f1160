package metadata

import "slices"

// cachedResult is the result of one command of a session.
type cachedResult struct {
	Sequence uint64
	Result   Result
}

// session holds the results that the registered process of a node may still ask for by retrying. It
// is replaced, never modified.
type session struct {
	// ID is the process, as registered.
	ID uint64
	// Done is the sequence below which the sender has received all results.
	Done uint64
	// Results are those that it may not have received, in the order of their application.
	Results []cachedResult
}

// sessionSize is the minimum size of an encoded session.
const sessionSize = 8 + 8 + 4

func codeCachedResult(c *coder, a *cachedResult) {
	code64(c, &a.Sequence)
	codeResult(c, &a.Result)
}

// codeSession codes a session in snapshots, after its node:
//
//	u64 id | u64 done | u32 n, n x (u64 sequence, result)
func codeSession(c *coder, s *session) {
	code64(c, &s.ID)
	code64(c, &s.Done)
	list(c, &s.Results, 8+resultSize, codeCachedResult)
}

// admit reports whether a command is to be applied. If not, it also returns the command's result.
func (d *draft) admit(o Origin) (Result, bool) {
	if o.Session == 0 {
		return Result{}, true
	}
	s, ok := tableGet(d.sessions, nodeKey(o.Node))
	if !ok || s.ID != o.Session {
		return reject(Fenced, "node %d has not registered this process, or registered another since", o.Node), false
	}
	for _, a := range s.Results {
		if a.Sequence == o.Sequence {
			return a.Result, false
		}
	}
	if o.Sequence < s.Done {
		return reject(Expired, "command %d of node %d was answered before", o.Sequence, o.Node), false
	}
	return Result{}, true
}

// remember keeps the result of an applied command until its sender has it.
func (d *draft) remember(o Origin, r Result) {
	if o.Session == 0 {
		return
	}
	s, ok := tableGet(d.sessions, nodeKey(o.Node))
	if !ok || s.ID != o.Session {
		return
	}
	next := session{ID: s.ID, Done: max(s.Done, o.Done), Results: slices.Clone(s.Results)}
	next.Results = slices.DeleteFunc(next.Results, func(a cachedResult) bool { return a.Sequence < next.Done })
	if o.Sequence >= next.Done {
		next.Results = append(next.Results, cachedResult{o.Sequence, r})
	}
	d.sessions = tablePut(d.sessions, nodeKey(o.Node), &next)
}
