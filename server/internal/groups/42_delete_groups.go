package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteGroups, key 42, versions 0 to 2.

func (c *Coordinator) deleteGroups(ctx context.Context, r *kmsg.DeleteGroupsRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.DeleteGroupsResponse)
	replies := make(map[string]chan error, len(r.Groups))
	for _, id := range r.Groups {
		if replies[id] != nil { // Kafka responds once for a group that is named twice
			continue
		}
		replies[id] = make(chan error, 1)
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{
			Group: id, ErrorCode: c.beginDelete(id, replies[id]),
		})
	}
	for i := range resp.Groups {
		out := &resp.Groups[i]
		if out.ErrorCode != codeNone {
			continue
		}
		select {
		case err := <-replies[out.Group]:
			out.ErrorCode = writeCode(err, codeUnknownServer)
		case <-ctx.Done():
			out.ErrorCode = codeNotAvailable
		}
	}
	return resp
}

// beginDelete queues the deletion of a group without members, or returns an error code.
func (c *Coordinator) beginDelete(id string, reply chan<- error) int16 {
	if len(id) > maxGroupID {
		return codeInvalidGroup
	}
	s, code := c.runtime.Lock(id)
	if code != codeNone {
		return code
	}
	defer s.Unlock()
	g := s.group(id, false)
	switch {
	case g == nil:
		return codeGroupNotFound
	case g.deleting:
		return codeNotAvailable
	case !g.empty():
		return codeNonEmptyGroup
	}
	g.erase(func(err error) { reply <- err })
	return codeNone
}
