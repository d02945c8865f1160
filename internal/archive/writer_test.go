package archive

import (
	"testing"

	"github.com/millrace/millrace/internal/archive/store"
)

func TestAChunkOfSeveralBlocksIsNeverMoved(t *testing.T) {
	w := got(Create(t.Context(), got(store.Open(t.TempDir(), store.Options{})), "c"))
	w.blockBytes = len(batches(0, 2))
	w.chunkBytes = len(batches(0, 30))
	p := w.Partition(0)

	const step = 4
	places := map[*byte]bool{}
	for offset := int64(0); offset < 40; offset += step {
		if err := p.Append(t.Context(), batches(offset, offset+step)); err != nil {
			t.Fatal(err)
		}
		places[&p.blocks.data[0]] = true
	}

	if len(places) != 1 {
		t.Errorf("the chunk was in %d places, want one", len(places))
	}
}
