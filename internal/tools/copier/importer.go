package copier

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// Importer writes pages to one partition of a copy.
type Importer struct {
	Client    *kgo.Client
	Partition Partition
	// Source is the value of millrace.import.source, and Start the log start that the copy is to have.
	Source string
	Start  int64
	// End is the log's committed end after a Write that has succeeded.
	End int64

	leader kmsg.Requestor // nil after an error
}

// PageOf returns an archive's piece up to its last batch.
func PageOf(piece archive.Piece) Page {
	whole := piece.Whole()
	page := Page{Batches: whole.Batches, Stable: whole.End}
	for _, a := range piece.Aborted {
		page.Aborted = append(page.Aborted, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.Producer, FirstOffset: a.First})
	}
	return page
}

// Write imports what the log lacks below the page's stable offset, all of which the page must have.
// It takes the producers out of the page's batches. That changes no record, so after an error it can be
// repeated with the same page.
func (im *Importer) Write(ctx context.Context, page Page) (err error) {
	if im.leader == nil {
		// A request that has failed may still be reading the batches.
		page.Batches = bytes.Clone(page.Batches)

		var to logReader
		if to, err = locate(ctx, im.Client, im.Partition, [16]byte{}); err != nil {
			return err
		}
		if im.leader, err = to.leader, im.send(ctx, to.leader, nil); err != nil {
			im.leader = nil
		}
	}
	for err == nil && im.End < page.Stable {
		batches, _, fault := (&Converter{End: im.End, Next: im.End}).Convert(page)
		if fault != nil || len(batches) == 0 {
			return fmt.Errorf("no batch continues the log at offset %d: %w", im.End, kerr.InvalidRecord)
		}
		if err = im.send(ctx, im.leader, batches); err != nil {
			im.leader = nil
		}
	}
	return err
}

// ErrEndFell means that a copy has lost records that it had committed, which its Importer has passed.
var ErrEndFell = errors.New("the log's end has fallen, as after its topic was created again")

func (im *Importer) send(ctx context.Context, leader kmsg.Requestor, batches []byte) error {
	part := Part{Partition: im.Partition, ImportRequest: tags.ImportRequest{Source: im.Source, Start: im.Start}, Batches: batches}
	switch Import(ctx, leader, &part); {
	case part.Err != nil:
		return part.Err
	case part.End < im.End:
		return ErrEndFell
	}
	im.End = part.End
	return nil
}
