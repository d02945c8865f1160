package raftutil

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

func TestMoveFormat(t *testing.T) {
	group := transport.GroupID{Topic: segment.TopicID{1, 2, 15: 16}, Partition: 0x01020304}
	b := EncodeGroupAndNode(group, 5)
	want := []byte{1, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 16, 1, 2, 3, 4, 0, 0, 0, 5}
	if diff := cmp.Diff(want, b); diff != "" {
		t.Errorf("the format changed (-want +got):\n%s", diff)
	}
	got, to, err := DecodeGroupAndNode(b)
	if err != nil || got != group || to != 5 {
		t.Errorf("%v, %d, %v", got, to, err)
	}
	for _, bad := range [][]byte{nil, b[:23], append(b, 0)} {
		if _, _, err := DecodeGroupAndNode(bad); err == nil {
			t.Errorf("%d bytes accepted", len(bad))
		}
	}
}
