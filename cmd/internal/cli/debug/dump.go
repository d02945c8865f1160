package debug

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

type debugDumpOptions struct {
	app     *app.App
	file    string
	offset  int64
	count   int
	records bool
}

func newDebugDumpCmd(a *app.App) *cobra.Command {
	o := debugDumpOptions{app: a}
	c := a.Declare(app.Traits{Local: true}, &cobra.Command{
		Use:   "dump-log FILE",
		Short: "Show the frames of a segment file: terms, offsets, producers, checksums",
		Long: `Show the frames of a segment file: terms, offsets, producers, checksums.

FILE is a .log file, or a .torn one that keeps what a recovery cut. Nothing is changed: the broker
may run. A frame is one entry of the Raft log: a batch of records, or one of Millrace's own, which
takes no offset. The last frames of a log need not be committed.

A frame of kind commit or abort is a transaction marker. It decides its producer's transactional
batches from offset "first" on; "coordinator" is the epoch and offset of that decision.

Behind damage it searches for the next frame and goes on. INDEX is counted from the .hdr file
beside it, up to the first bytes that are no frame. To judge a log, see: millrace debug verify.`,
		Example: `  millrace debug dump-log millrace-data/topics/orders/0-*/00000000000000000000.log
  millrace debug dump-log 00000000000000000000.log -o 4711 -n 1 --records --format json`,
		Args: app.Exactly(1, "a segment file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.file = args[0]
			return o.run(cmd.Context())
		},
	})
	c.Flags().Int64VarP(&o.offset, "offset", "o", 0, "leave out the frames before this offset")
	c.Flags().IntVarP(&o.count, "count", "n", 0, "show at most so many frames (default all)")
	c.Flags().BoolVar(&o.records, "records", false, "show the records of each batch too")
	return c
}

func (o *debugDumpOptions) run(ctx context.Context) error {
	if o.offset < 0 || o.count < 0 {
		return app.Usagef("--offset and --count cannot be negative").WithHint("leave them out to see all frames")
	}
	const where = "segment files are DATA/topics/TOPIC/PARTITION-ID/*.log; millrace topic describe names the folders"
	if !slices.Contains([]string{".log", segment.TornSuffix, ".kept"}, filepath.Ext(o.file)) || filepath.Base(o.file) == "votes.log" {
		return app.Usagef("%s is no segment file", o.file).WithHint(where)
	}
	file, err := vfs.OS().OpenReadOnly(o.file)
	if errors.Is(err, fs.ErrPermission) {
		return app.Advise(err, "the user needs to read it").Named(app.CodePermission)
	}
	if err != nil {
		return app.Advise(err, where).Named(app.CodeInput)
	}
	defer file.Close()
	out := frameWriter{format: o.app.Format, w: bufio.NewWriter(o.app.Out)}
	err = o.dump(ctx, file, &out)
	if unwritten := out.end(); err == nil {
		err = unwritten
	}
	return err
}

// dump writes the frames that were asked for.
func (o *debugDumpOptions) dump(ctx context.Context, file vfs.File, out *frameWriter) error {
	header, index := o.readHeader()
	starts := newTransactionStarts(header)
	for piece, err := range segment.Survey(file) {
		if err != nil {
			return app.Advise(err, "see the kernel's log for errors of the disk").Named(app.CodeStorage)
		}
		if ctx.Err() != nil || o.count > 0 && out.frames == o.count {
			break
		}
		if piece.Frame == nil {
			index = 0 // nobody knows how many frames these bytes were
		}
		first := starts.pass(piece)
		if h := piece.Header; piece.Frame == nil || int64(max(h.BaseOffset, h.LastOffset())) >= o.offset {
			frame := describeFrame(piece, index, o.records)
			if frame.frameFields != nil && frame.Marker != nil {
				frame.Marker.FirstOffset = first
			}
			if err := out.write(frame); err != nil {
				return err
			}
		}
		if index > 0 {
			index++
		}
	}
	return ctx.Err()
}

// readHeader returns the header beside the file, if any, and the Raft index of the first frame, or
// 0 if that is unknown.
func (o *debugDumpOptions) readHeader() (*segment.FileHeader, segment.Index) {
	base, ok := segment.ParseName(filepath.Base(o.file))
	if !ok {
		return nil, 0
	}
	header, err := segment.ReadHeader(vfs.OS(), filepath.Dir(o.file), base)
	if err != nil {
		fmt.Fprintf(o.app.Err, "Raft indexes are not shown: %v\n", err)
		return nil, 0
	}
	if header.Compacted != nil {
		fmt.Fprintf(o.app.Err, "Raft indexes are not shown: this is what compaction has left of entries %d to %d\n", header.BaseIndex, header.Seal.LastIndex)
		return header, 0
	}
	return header, header.BaseIndex
}
