package replicastore

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/segment"
)

// adopt turns the directory of the surviving replica of a forced recovery into that of the recovery
// replica, which then starts like any new one. The recovery replica is the only member of its
// group: its log ends with a configuration that says so, in a term above all others. That entry
// commits everything before it, whichever replicas once acknowledged it.
//
// adopt resumes wherever an earlier attempt ended. The entry exists if the log ends in the
// recovery's term, which no other entry can have, and the directory's identity shows whether it was
// adopted. The old replica cannot run in between.
func (s *Store) adopt(a datadir.Assignment, survivor uint64, term segment.Term) error {
	identity, err := s.ReadIdentity(a)
	if err != nil {
		return fmt.Errorf("take over the log of replica %016x: %w", survivor, err)
	}
	if identity.Incarnation != a.Replica.Incarnation {
		if err := s.appendSoleVoter(a, survivor, term); err != nil {
			return fmt.Errorf("take over the log of replica %016x: %w", survivor, err)
		}
		options := s.LogOptions(a)
		options.Identity.Incarnation = survivor
		if err := log.Adopt(options, a.Replica.Incarnation); err != nil {
			return s.checkFatal(err)
		}
	}
	// Open the log once more, so that its new identity is durable before the node records the
	// replica as created.
	l, err := s.OpenStopped(a, a.Replica.Incarnation)
	if err != nil {
		return s.checkFatal(err)
	}
	end := l.NextOffset()
	// It no longer matters whether the log's tail is missing: the operator accepted it as it is.
	if err := errors.Join(l.SettleEnd(), l.Close()); err != nil {
		return s.checkFatal(err)
	}
	if err := s.registerVotes(a); err != nil {
		return err
	}
	if err := s.config.Votes.Group(a.Group()).SetUint64(votes.KeyCurrentTerm, uint64(term)); err != nil {
		return err
	}
	s.config.Logger.Warn("the partition goes on with what this broker's replica held: records that were acknowledged behind its end may be lost",
		"topic", a.Topic.Name, "partition", a.Partition, "end_offset", end, "term", term)
	return nil
}

// appendSoleVoter appends to the survivor's log a configuration with only the recovery replica.
func (s *Store) appendSoleVoter(a datadir.Assignment, survivor uint64, term segment.Term) error {
	l, err := s.OpenStopped(a, survivor)
	if err != nil {
		return s.checkFatal(err)
	}
	if l.LastTerm() != term {
		id := raftgroup.ServerID(a.Replica.Node, a.Replica.Incarnation)
		alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}}}
		err = replica.AppendConfiguration(l, term, alone)
	}
	return s.checkFatal(errors.Join(err, l.Close()))
}

// CreateEmpty creates a log that a forced recovery can adopt if no real one is left. What the directory
// held is quarantined, unless it was only partly created.
//
// The log's only entry is a configuration without voters, in the first term. So no replica can lead
// with it before it is adopted, and any log with a record counts as longer.
func (s *Store) CreateEmpty(a datadir.Assignment) error {
	err := s.clearDir(a)
	if err != nil {
		return err
	}

	l, err := log.Create(s.LogOptions(a))
	if err != nil {
		return s.checkFatal(err)
	}

	err = replica.AppendConfiguration(l, 1, raft.Configuration{})
	return s.checkFatal(errors.Join(err, l.Close()))
}
