package mirror

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/tools/transfer"
)

func TestACopysOrderEndsWhereTheSourcesDoes(t *testing.T) {
	at := partition{Topic: "t"}
	byOffsets := tags.ErasurePartition{End: 10, Offsets: []int64{2, 9}, Stamps: []uint16{20, 90}}

	for name, c := range map[string]struct {
		source, want tags.ErasurePartition
		copyEnd      int64
		termEnds     map[partition]int64
	}{
		"the copy is longer": {source: byOffsets, copyEnd: 15, want: byOffsets},
		"the copy is shorter": {source: byOffsets, copyEnd: 5,
			want: tags.ErasurePartition{End: 5, SourceEnd: 10, Offsets: []int64{2, 9}, Stamps: []uint16{20, 90}}},
		"a forced recovery has given the last offsets to later records": {source: tags.ErasurePartition{End: 10}, copyEnd: 15,
			termEnds: map[partition]int64{at: 7}, want: tags.ErasurePartition{End: 7}},
		"the source is a copy with an unfinished order": {copyEnd: 15,
			source: tags.ErasurePartition{End: 5, SourceEnd: 10, Offsets: []int64{2, 9}, Stamps: []uint16{20, 90}},
			want:   tags.ErasurePartition{End: 5, Offsets: []int64{2}, Stamps: []uint16{20}}},
	} {
		d := debt{part: tags.ErasureTopic{Partitions: []tags.ErasurePartition{c.source}}, copy: &Topic{Name: "t", target: &transfer.Listed{}}}

		part := d.partFor(map[partition]int64{at: c.copyEnd}, c.termEnds)
		if !reflect.DeepEqual(part.Partitions, []tags.ErasurePartition{c.want}) {
			t.Errorf("%s: got %+v, want %+v", name, part.Partitions, c.want)
		}
	}
}
