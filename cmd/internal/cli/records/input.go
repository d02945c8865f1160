package records

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"encoding/binary"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

const (
	// byteOrderMark is what Windows programs put at the start of a UTF-8 file.
	byteOrderMark = "\ufeff"
	// inputSlack is the room in the input of one record for separators, numbers and field names.
	inputSlack = 64 << 10
	// jsonFactor bounds how much longer a record is as a line of JSON. The worst case is a record
	// of empty headers.
	jsonFactor = 16
	// encodedFactor is the same for a layout with hex, base64, indented JSON or headers.
	encodedFactor = 4
	// maxInputBytes bounds the input of one record for any topic: the largest record, in hex.
	maxInputBytes = 2*maxRecordBytes + inputSlack
	// maxRecordBytes is the largest max.message.bytes that a broker puts in force.
	maxRecordBytes = 60 << 20
	// compressibleBytes is the size up to which a record is sent even to a topic with a lower
	// limit, because the broker measures it after compression.
	compressibleBytes = 1 << 20
)

// inputRecord is a record as the input describes it.
type inputRecord struct {
	client.Record
	hasPartition bool // the input gives Partition
	// consumed is true if the input gives an offset. Topic and partition then tell where consume
	// found the record, not where it is to go.
	consumed bool
	shown    [2]schemas.Shown // what a line of JSON says about decoded parts
	typedKey []byte           // Key before a schema has encoded it
	place    place
	id       string // of a scheduled record
	version  *int64 // of its key after a conditional append
}

// size is the bytes of key, value and headers.
func (r *inputRecord) size() int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

// place is a line or, in a layout without lines, a record of the input. It counts from 1.
type place struct {
	file   string // empty for standard input
	unit   string
	number int
}

// String is "line 7", "orders.tsv line 7" or "input record 7".
func (p place) String() string {
	if p.file != "" {
		return fmt.Sprintf("%s %s %d", p.file, strings.TrimPrefix(p.unit, "input "), p.number)
	}
	return fmt.Sprintf("%s %d", p.unit, p.number)
}

// recordSource returns the next record of the input, and io.EOF after the last.
type recordSource func() (*inputRecord, error)

// input is a file that produce reads, or its standard input.
type input struct {
	encoded   bool   // values are JSON for a schema, so white space around them is not stored
	name      string // of the file
	from      io.Reader
	maxRecord int                              // the topic's max.message.bytes
	notef     func(format string, args ...any) // prints each format once
	// isFleeting says that a record's bytes are needed only until the next record is read.
	isFleeting bool
}

// keep returns the text of a chunk for a record to point into. It is never nil, so no empty field is null.
func (in *input) keep(text []byte) []byte {
	if in.isFleeting && text != nil {
		// The next chunks follow it in the same buffer.
		return slices.Clip(text)
	}
	return append([]byte{}, text...)
}

// limit is how many bytes of input one record may take, if it is factor times as long there.
func (in *input) limit(factor int) int {
	limit := factor*max(in.maxRecord, compressibleBytes) + inputSlack
	if in.encoded {
		// A schema's format is many times shorter than the JSON for it.
		limit += schemaformat.MaxRecordBytes
	}
	return min(limit, maxInputBytes)
}

// badInput is the error about a record that cannot be read.
func badInput(at place, err error, hint string) error {
	return app.Advise(fmt.Errorf("%v: %w", at, err), hint).Named(app.CodeInput)
}

func unreadable(at place, err error) error {
	return badInput(at, err, cmp.Or(at.file, "standard input")+" cannot be read to its end")
}

// tooLong is the error about a record whose input was not read beyond limit.
func (in *input) tooLong(at place, limit int) error {
	err := fmt.Errorf("%v is longer than %d bytes, and the topic's max.message.bytes is %d (%s)",
		at, limit, in.maxRecord, kerr.MessageTooLarge.Message)
	return app.Advise(err, "check that the input follows the layout; "+sizeHint(in.maxRecord)).
		Named(kerr.MessageTooLarge.Message)
}

// sizeHint says what to do about a record that is larger than the topic's limit.
func sizeHint(maxRecord int) string {
	if maxRecord >= maxRecordBytes {
		return "send smaller records: no topic takes more"
	}
	return "send smaller records, or raise the limit with: millrace topic alter NAME -c max.message.bytes=BYTES"
}

// foreignStarts are the first bytes of files that must be converted before they are read as text.
var foreignStarts = []struct{ start, name, converter string }{
	{"\xff\xfe\x00\x00", "UTF-32", "iconv -f UTF-32 -t UTF-8"},
	{"\x00\x00\xfe\xff", "UTF-32", "iconv -f UTF-32 -t UTF-8"},
	{"\xff\xfe", "UTF-16", "iconv -f UTF-16 -t UTF-8"},
	{"\xfe\xff", "UTF-16", "iconv -f UTF-16 -t UTF-8"},
	{gzipStart, "compressed with gzip", "gunzip"},
}

// startsWith is like a comparison of Peek's result, but does not wait for more input once a byte
// differs: the producer at the other end of a pipe may pause after a short line.
func startsWith(r *bufio.Reader, prefix string) bool {
	for n := 1; n <= len(prefix); n++ {
		if start, _ := r.Peek(n); string(start) != prefix[:n] {
			return false
		}
	}
	return true
}

// checkEncoding rejects input that is not text in UTF-8 or in another superset of ASCII, since the
// layout's separators would cut its characters apart. It skips a UTF-8 byte order mark.
func (in *input) checkEncoding(r *bufio.Reader, lines bool) error {
	reject := func(name, converter string) error {
		file := app.ShellWord(cmp.Or(in.name, "FILE"))
		hint := "convert it first: " + converter + " < " + file + " | millrace produce ..."
		if runtime.GOOS == "windows" && strings.HasPrefix(name, "UTF-") {
			// Windows PowerShell's > writes UTF-16, and that system has no iconv.
			hint = "convert it first, in PowerShell: Get-Content " + file + " | Set-Content -Encoding UTF8 NEWFILE"
		}
		return app.Advise(errors.New(cmp.Or(in.name, "the input")+" is "+name+", not UTF-8 text"), hint).Named(app.CodeInput)
	}
	for _, f := range foreignStarts {
		if startsWith(r, f.start) {
			return reject(f.name, f.converter)
		}
	}

	start, _ := r.Peek(r.Buffered())
	if isTar(start) {
		hint := "unpack it first: tar -xOf " + app.ShellWord(cmp.Or(in.name, "FILE")) + " | millrace produce ..."
		return app.Advise(errors.New(cmp.Or(in.name, "the input")+" is a tar archive, not text"), hint).Named(app.CodeInput)
	}
	if name := unmarkedUTF16(start); lines && name != "" {
		return reject(name, "iconv -f "+name+" -t UTF-8")
	}

	skipPrefix(r, byteOrderMark)
	return nil
}

// isTar reports whether the input begins with the header of a tar archive, in the form of POSIX or of GNU.
func isTar(start []byte) bool {
	const magicAt = 257

	magic := start[min(magicAt, len(start)):]
	return bytes.HasPrefix(magic, []byte("ustar\x00")) || bytes.HasPrefix(magic, []byte("ustar  \x00"))
}

// unmarkedUTF16 names the encoding if the start of the input is lines of text in UTF-16. A zero byte alone
// is no reason to refuse input, since a value may be binary.
func unmarkedUTF16(start []byte) string {
	switch {
	case isUTF16(start, binary.LittleEndian):
		return "UTF-16LE"
	case isUTF16(start, binary.BigEndian):
		return "UTF-16BE"
	}
	return ""
}

// isUTF16 reports whether start, read in pairs of bytes, begins with ASCII, or has several lines and no
// control characters.
func isUTF16(start []byte, order binary.ByteOrder) bool {
	const leastASCII, enoughASCII = 4, 8

	var units []uint16
	for pair := range slices.Chunk(start[:len(start)&^1], 2) {
		units = append(units, order.Uint16(pair))
	}
	isControl := func(unit uint16) bool { return unit < ' ' && unit != '\t' && unit != '\n' && unit != '\r' }
	isNotASCII := func(unit uint16) bool { return unit > '~' || isControl(unit) }
	if len(units) >= leastASCII && !slices.ContainsFunc(units[:min(len(units), enoughASCII)], isNotASCII) {
		return true
	}

	// In binary values, a line feed stands beside a zero byte only now and then.
	lines := 0
	for _, unit := range units {
		if unit == '\n' {
			lines++
		}
	}
	isEveryFeedAUnit := lines == bytes.Count(start[:2*len(units)], []byte("\n"))
	return lines > 1 && isEveryFeedAUnit && !slices.ContainsFunc(units, isControl)
}

// skipPrefix discards prefix if the input goes on with it.
func skipPrefix(r *bufio.Reader, prefix string) bool {
	if !startsWith(r, prefix) {
		return false
	}
	_, _ = r.Discard(len(prefix)) // it is in the buffer
	return true
}

// stickyReader repeats the first error of its reader. A terminal reports the end of the input only
// once, and bufio.Reader forgets an error that a Peek has met.
type stickyReader struct {
	from io.Reader
	err  error
}

// Read implements io.Reader.
func (s *stickyReader) Read(p []byte) (n int, err error) {
	if s.err == nil {
		n, s.err = s.from.Read(p)
	}
	return n, s.err
}

// chunk is the input of one record, without the terminator that ends it.
type chunk struct {
	text       []byte // valid until the next chunk is read
	terminated bool   // false at the end of an input that lacks the last terminator
	place      place
}

// chunks cuts the input at each terminator and has parse make a record of each piece. parse
// returns nil for a piece that holds none.
func (in *input) chunks(terminator string, limit int, parse func(chunk) (*inputRecord, error)) recordSource {
	buffered := bufio.NewReader(&stickyReader{from: in.from})
	scanner := bufio.NewScanner(buffered)
	scanner.Buffer(make([]byte, inputSlack), limit)
	scanner.Split(splitAfter([]byte(terminator)))
	lines := strings.HasSuffix(terminator, "\n")
	next, started := place{in.name, "input record", 1}, false
	if lines {
		next.unit = "line"
	}
	return func() (*inputRecord, error) {
		if !started {
			started = true
			if err := in.checkEncoding(buffered, lines); err != nil {
				return nil, err
			}
		}
		for scanner.Scan() {
			c := chunk{place: next}
			c.text, c.terminated = bytes.CutSuffix(scanner.Bytes(), []byte(terminator))
			if !c.terminated && scanner.Err() != nil {
				break // what came before a failed read is no whole record
			}
			if !c.terminated && string(c.text) == recordtext.CutShort {
				// Any layout but json would store this line as a record.
				return nil, badInput(c.place, recordtext.ErrCutShort, recordtext.JSONHint(c.text))
			}
			if lines {
				next.number += bytes.Count(scanner.Bytes(), []byte("\n"))
			} else {
				next.number++
			}
			if r, err := parse(c); r != nil || err != nil {
				return r, err
			}
		}
		switch err := scanner.Err(); {
		case err == nil:
			return nil, io.EOF
		case errors.Is(err, bufio.ErrTooLong):
			return nil, in.tooLong(next, limit)
		default:
			return nil, unreadable(next, err)
		}
	}
}

// splitAfter ends a token after each terminator. It searches each byte once, however many reads a
// long token takes.
func splitAfter(terminator []byte) bufio.SplitFunc {
	searched := 0
	return func(data []byte, atEOF bool) (advance int, token []byte, err error) {
		end := len(data)
		if i := bytes.Index(data[searched:], terminator); i >= 0 {
			end = searched + i + len(terminator)
		} else if !atEOF || end == 0 {
			searched = max(len(data)-len(terminator)+1, 0)
			return 0, nil, nil
		}
		searched = 0
		return end, data[:end], nil
	}
}
