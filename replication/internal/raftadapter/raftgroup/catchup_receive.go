package raftgroup

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// catchupGap is the time after which a request no longer continues the one before.
const catchupGap = 5 * time.Second

// catchupPace is a follower's state in catch-up. It is safe for concurrent use.
type catchupPace struct {
	mu       sync.Mutex
	resumeAt time.Time

	// These describe the last request.
	arrivedAt time.Time
	commit    uint64 // the leader's commit index, or 0 if it may be outdated
	// written counts the entries that the leader has committed during the catch-up, and that no request
	// has made up for yet.
	written uint64
}

// netBytes returns the part of a request that reduces the follower's lag. Like the leader's charge it
// leaves out what only makes up for new writes, but a follower can count those only in entries.
func (c *catchupPace) netBytes(args *raft.AppendEntriesRequest, now time.Time) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()

	switch {
	case now.Sub(c.arrivedAt) > catchupGap:
		// The leader may have held this request, with its commit index, since the follower went away.
		c.commit, c.written = 0, 0
	case c.commit == 0:
		c.commit = args.LeaderCommitIndex
	case args.LeaderCommitIndex > c.commit:
		c.written += args.LeaderCommitIndex - c.commit
		c.commit = args.LeaderCommitIndex
	}
	c.arrivedAt = now

	exempt := min(c.written, uint64(len(args.Entries)))
	c.written -= exempt

	var bytes int64
	for _, entry := range args.Entries[exempt:] {
		bytes += int64(len(entry.Data))
	}
	return bytes
}

// pause keeps the next request from the disk for a time.
func (c *catchupPace) pause(length time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resumeAt = time.Now().Add(length)
}

// pauseLeft returns how long the pause still lasts.
func (c *catchupPace) pauseLeft() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Until(c.resumeAt)
}

// deliverCatchup is deliverAppend for a request of catch-up. It keeps to this broker's own rate, since
// the leader does not see what a copy costs the producers here. After each request it also leaves the
// disk to their syncs. The follower pauses, and not the leader, because only the follower can tell its
// disk's time from the network's.
func (in *receiver) deliverCatchup(ctx context.Context, args *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	bytes := in.pace.netBytes(args, time.Now())
	in.local.config.CopyRate.NoteReceived(bytes)

	delay, err := in.reserveCatchup(raft.ServerID(args.ID), bytes)
	if err != nil {
		return nil, err
	}
	err = in.local.sleep(ctx, max(delay, in.pace.pauseLeft()))
	if err != nil {
		return nil, err
	}

	begun := time.Now()
	resp, err := in.deliverAppend(ctx, args)
	in.pace.pause(in.local.config.CopyRate.PauseAfter(time.Since(begun)))
	return resp, err
}

// reserveCatchup takes bytes from the limit on what a leader sends, and returns how long to wait for them.
func (in *receiver) reserveCatchup(leader raft.ServerID, bytes int64) (delay time.Duration, err error) {
	if in.local.config.CatchupIn == nil {
		return 0, nil
	}
	node, _, err := ParseServerID(leader)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrMalformed, err)
	}

	limit := in.local.config.CatchupIn(node)
	for bytes > 0 {
		part := min(bytes, int64(limit.Burst()))
		delay = limit.ReserveN(time.Now(), int(part)).Delay()
		bytes -= part
	}
	return delay, nil
}
