package manager

import "github.com/millrace/millrace/replication/internal/network/transport"

// Inspector exposes a Reconciler's internals to the tests of whole nodes.
type Inspector struct{ r *Reconciler }

// Inspect returns an Inspector for r. Only tests call it.
func Inspect(r *Reconciler) Inspector { return Inspector{r} }

// Wake returns the channel behind Reconciler.Wake. It has capacity 1, so a blocking send shows that
// the loop has taken the request before it.
func (i Inspector) Wake() chan<- struct{} { return i.r.wake }

// RemovedReplicas returns how many removed replicas still have a directory.
func (i Inspector) RemovedReplicas() int { return len(i.r.removed.all()) }

// Forget does what the Reconciler does after it has deleted the directory of a replica.
func (i Inspector) Forget(group transport.GroupID) { i.r.forget(group) }
