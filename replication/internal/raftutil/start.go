package raftutil

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// NewRaft turns a panic of raft's start into an error: it panics on an entry
// that cannot be read (api.go:617), and one bad replica must not take the
// broker with it.
func NewRaft(config *raft.Config, machine raft.FSM, logs raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore, trans raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case error:
			r, err = nil, fmt.Errorf("raft could not read its log: %w", cause)
		default:
			r, err = nil, fmt.Errorf("raft could not read its log: %v", cause)
		}
	}()
	return raft.NewRaft(config, machine, logs, stable, snapshots, trans)
}
