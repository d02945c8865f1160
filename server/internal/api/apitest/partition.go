package apitest

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

// Partition is a replica in memory. propose, when set, decides about a batch.
type Partition struct {
	Role        atomic.Pointer[replication.Leadership]
	InSyncCount atomic.Int32
	Failed      error
	Deposed     atomic.Bool  // Confirm fails
	Confirmed   atomic.Int32 // how often it was asked
	OnProbation atomic.Bool
	FollowerLag atomic.Int64 // in offsets
	Expedited   atomic.Int32 // the last such follower
	Records     *Log
	TrimErr     error // of every Trim
	propose     func(frame []byte, p *Proposal) bool
	Mu          sync.Mutex
	Frames      [][]byte
	Guards      []replication.Guard // of the frames
}

func (p *Partition) Leadership() replication.Leadership { return *p.Role.Load() }
func (p *Partition) InSync() int                        { return int(p.InSyncCount.Load()) }
func (p *Partition) Log() routing.Log                   { return p.Records }
func (p *Partition) Copied() int64                      { return 0 }

// Running implements routing.Partition.
func (p *Partition) Running() bool {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	return p.Failed == nil
}

// Readable implements routing.Partition.
func (p *Partition) Readable() bool { return !p.OnProbation.Load() }

// Expedite implements routing.Partition.
func (p *Partition) Expedite(follower metadata.NodeID, _ time.Duration) segment.Offset {
	p.Expedited.Store(int32(follower))
	return p.Records.NextOffset() - segment.Offset(p.FollowerLag.Load())
}

// Confirm implements routing.Partition.
func (p *Partition) Confirm(_ context.Context, term segment.Term) error {
	p.Confirmed.Add(1)
	if l := p.Leadership(); p.Deposed.Load() || !l.Ready || l.Term != term {
		return replication.ErrNotLeader
	}
	return nil
}

func (p *Partition) Propose(ctx context.Context, frame []byte, guard replication.Guard) routing.Proposal {
	if err := ctx.Err(); err != nil { // as if the queue were full
		refused := &Proposal{done: make(chan struct{})}
		refused.Resolve(replication.Result{}, err)
		return refused
	}
	p.Mu.Lock()
	defer p.Mu.Unlock()
	result := &Proposal{done: make(chan struct{})}
	if guard.OnlyDuplicate { // this log knows no duplicates
		result.Resolve(replication.Result{}, &replication.VoidError{Void: segment.Void{Code: segment.VoidOutOfOrderSequence}})
		return result
	}
	p.Frames, p.Guards = append(p.Frames, frame), append(p.Guards, guard)
	if p.propose != nil && p.propose(frame, result) {
		return result
	}
	result.Resolve(replication.Result{Base: p.Records.Append(frame, p.Leadership().Term)}, nil)
	return result
}

// Trim implements routing.Partition.
func (p *Partition) Trim(_ context.Context, start segment.Offset) (segment.Offset, error) {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	p.Records.mu.Lock()
	defer p.Records.mu.Unlock()
	if p.TrimErr != nil {
		return 0, p.TrimErr
	}
	p.Records.Start = max(p.Records.Start, start)
	return p.Records.Start, nil
}

// Set changes the fake while connections use it.
func (p *Partition) Set(change func(*Partition)) {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	p.Records.mu.Lock()
	defer p.Records.mu.Unlock()
	change(p)
}

// Decide makes propose handle every batch that follows.
func (p *Partition) Decide(propose func(frame []byte, p *Proposal) bool) {
	p.Set(func(p *Partition) { p.propose = propose })
}

// Proposal is a routing.Proposal that a test completes.
type Proposal struct {
	done   chan struct{}
	result replication.Result
	err    error
}

// Resolve completes the proposal.
func (p *Proposal) Resolve(r replication.Result, err error) {
	p.result, p.err = r, err
	close(p.done)
}
func (p *Proposal) Done() <-chan struct{}               { return p.done }
func (p *Proposal) Result() (replication.Result, error) { return p.result, p.err }

// Fill appends batches to a partition's log and returns their bytes as stored.
func (p *Partition) Fill(batches ...[]byte) []byte {
	var all []byte
	for _, b := range batches {
		p.Records.Append(b, 5)
		all = append(all, b...)
	}
	return all
}

// OKResult is the result of a batch that was appended at base.
func OKResult(base segment.Offset) replication.Result { return replication.Result{Base: base} }
