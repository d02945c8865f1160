package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// A share group (KIP-932) is a group whose field share is set. It has no committed offsets, and never
// changes its kind.

func (o owner) AffordsOffset() bool {
	return o.g.s.c.offsetCount.Load() < int64(o.g.s.c.cfg.Limits().CommittedOffsets)
}

func (o owner) CountOffsets(delta int) { o.g.countOffsets(delta) }

func (o owner) Date() time.Time { return o.g.s.c.cfg.date() }

// attachShare makes the group a share group; a new one if stored is nil.
func (g *group) attachShare(stored *sharegroup.Stored) {
	g.protocolType, g.share = sharegroup.Type, sharegroup.New(g.id, stored, g.s.Shard, g.s.c.cfg.Share, owner{g})
}

// ShareGroups is for package server. It yields each share group that this broker has loaded, with
// its shard's lock held.
func (c *Coordinator) ShareGroups(yield func(string, *sharegroup.Group) bool) {
	for s := range c.runtime.All() {
		for id, g := range s.groups {
			if g.share != nil && !yield(id, g.share) {
				return
			}
		}
	}
}

// Lacks is for package server. It reports whether no group of any kind has an id, and fails unless
// this broker is its coordinator.
func (c *Coordinator) Lacks(id string) (bool, *apierror.Error) {
	s, code := c.runtime.Lock(id)
	if code != codeNone {
		return false, &apierror.Error{Code: code}
	}
	defer s.Unlock()
	return s.group(id, false) == nil, nil
}

// WithShareGroup is for package server. It calls use with the shard's lock held, and returns once all that
// use may have seen or changed is durable.
func (c *Coordinator) WithShareGroup(ctx context.Context, id string, create bool, use func(*sharegroup.Group) *apierror.Error) *apierror.Error {
	durable := make(chan error, 1)
	if failure := c.useShareGroup(id, create, use, durable); failure != nil {
		return failure
	}
	select {
	case err := <-durable:
		if failure, rejected := errors.AsType[*apierror.Error](err); rejected || err == nil {
			return failure
		}
		return &apierror.Error{Code: writeCode(err, codeUnknownServer)}
	case <-ctx.Done():
		return &apierror.Error{Code: codeNotAvailable}
	}
}

// useShareGroup returns a failure, or nil if durable will get the result.
func (c *Coordinator) useShareGroup(id string, create bool, use func(*sharegroup.Group) *apierror.Error, durable chan<- error) *apierror.Error {
	if id == "" || create && len(id) > sharegroup.MaxID {
		return apierror.New(kerr.InvalidGroupID, fmt.Sprintf("the id of a share group has 1 to %d bytes", sharegroup.MaxID))
	}
	s, code := c.runtime.Lock(id)
	if code != codeNone {
		return &apierror.Error{Code: code}
	}
	defer s.Unlock()
	g := s.group(id, false)
	switch {
	case s.QueueFull():
		return &apierror.Error{Code: codeLoading}
	case g == nil && create:
		if g = s.admitGroup(id); g == nil {
			return errTooManyGroups
		}
		g.attachShare(nil)
	case g != nil && g.deleting:
		return errDeleting
	case g == nil || g.share == nil:
		if create {
			s.warn(id, "rejected a worker of a share group: its group is a consumer group; use another group id")
		}
		return errNoGroup(id, g, sharegroup.Type)
	}
	failure := use(g.share)
	g.share.AfterDurable(func(err error) {
		if err == nil && failure != nil {
			err = failure
		}
		durable <- err
	})
	return nil
}
