package raftutil

import (
	"reflect"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Raft, when it is shut down, never answers what is still in its channels, and Future.Error
// is the only way to wait: who sits in it stays for ever, with the batch and the replica that
// it refers to. Each future has a field for that, ShutdownCh, which raft v1.8.0 sets for
// snapshots and not for entries. The field is exported and its type is not, so that it takes
// reflection. TestFutureEnds fails with a raft that has it no more.

// shutdownField is where a type of future has its ShutdownCh.
type shutdownField struct {
	of    reflect.Type
	index []int
}

// lastShutdownField spares each proposal the search by name.
var lastShutdownField atomic.Pointer[shutdownField]

// EndFutureWith makes a future answer raft.ErrRaftShutdown once a channel is closed. It is
// called by who is going to wait: nothing but Error reads the field.
func EndFutureWith(future raft.Future, ended chan struct{}) {
	v := reflect.Indirect(reflect.ValueOf(future))
	if !v.CanAddr() {
		return // a refusal, which has its answer already
	}
	field := lastShutdownField.Load()
	if field == nil || field.of != v.Type() {
		found, ok := v.Type().FieldByName("ShutdownCh")
		if !ok {
			return
		}
		field = &shutdownField{v.Type(), found.Index}
		lastShutdownField.Store(field)
	}
	v.FieldByIndex(field.index).Set(reflect.ValueOf(ended))
}
