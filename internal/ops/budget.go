package ops

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
)

var errBudgetSpent = errors.New("enough is decompressed")

// Budget bounds what the pages of one response grow to. The batch that spends it is still decompressed.
type Budget struct {
	left int
	// paid has the first byte of each batch so far. DecodeRecords may decompress one again.
	paid map[*byte]bool
}

// NewBudget returns a budget of so many decompressed bytes.
func NewBudget(bytes int) *Budget { return &Budget{left: bytes, paid: map[*byte]bool{}} }

// IsSpent reports whether further compressed batches are left for a later fetch.
func (b *Budget) IsSpent() bool { return b.left <= 0 }

// Decompress implements [kgo.Decompressor].
func (b *Budget) Decompress(batch []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecNone || len(batch) == 0 || b.paid[&batch[0]] {
		return decompressor().Decompress(batch, codec)
	}
	if b.IsSpent() {
		return nil, errBudgetSpent
	}

	plain, err := decompressor().Decompress(batch, codec)
	b.paid[&batch[0]] = true
	b.left -= len(plain)
	return plain, err
}

// RecordsWithin is Records, but ends before the first batch that a budget does not cover.
func (p Page) RecordsWithin(budget *Budget) (records []*kgo.Record, next int64, err error) {
	records, next, err = p.decode(kgo.ProcessFetchPartitionOpts{}, budget)
	if errors.Is(err, errBudgetSpent) {
		err = nil
	}
	return records, next, err
}
