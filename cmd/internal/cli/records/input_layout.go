package records

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/rules"
)

var (
	errTruncated = errors.New("the input ends in the middle of it")
	errTooLong   = errors.New("the record is too long")
)

// recordReader checks the layout and returns the reader of its records. That reader is the first
// to touch the input and in.maxRecord, so the caller may set the limit in between.
func recordReader(in *input, layout string) (recordSource, error) {
	open := in.jsonLines
	if layout != jsonLayout {
		l, err := newLayoutReader(in, layout)
		if err != nil {
			return nil, badLayout(layout, err)
		}
		open = l.open
	}
	var read recordSource
	return func() (*inputRecord, error) {
		if read == nil {
			read = open()
		}
		return read()
	}, nil
}

// layoutReader reads records by a % layout. franz-go parses the fields. By itself it would search
// for a missing separator in the following lines, read without a limit, and turn empty into null.
type layoutReader struct {
	in     *input
	layout string
	parts  layoutParts
	header layoutParts
	ending string // the literal at the end of the layout
	text   bool   // the layout has no sizes and no binary numbers
	plain  bool   // its only verbs are %k and %v, without modifiers
	// oneLine says that the layout describes a record as exactly one line.
	oneLine bool
	fields  *kgo.RecordReader
}

func newLayoutReader(in *input, layout string) (*layoutReader, error) {
	// franz-go refuses verbs that nothing separates too, but does not name them.
	parts := splitLayout(layout)
	for i, p := range parts {
		if parts.delimited(i) && i+1 < len(parts) && parts[i+1].verb != 0 && !isConstant(parts[i+1]) {
			return nil, fmt.Errorf("nothing separates %s from %s", p.source, parts[i+1].source)
		}
	}

	if _, err := kgo.NewRecordReader(nil, layout); err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "RecordReader: "))
	}
	if !parts.hasVerb() {
		return nil, errors.New("it has no verb such as %v, so it reads nothing into a record")
	}
	var widened strings.Builder
	for _, p := range parts {
		// franz-go cuts a partition to 32 bits. Read into the offset it keeps all 64, and the
		// offset itself, which is not used, goes into the producer id.
		switch p.verb {
		case 'p':
			p.source = "%o" + p.source[2:]
		case 'o':
			p.source = "%x" + p.source[2:]
		}
		widened.WriteString(p.source)
	}
	l := &layoutReader{in: in, layout: layout, parts: parts, header: parts.header(), ending: parts[len(parts)-1].literal}
	l.text = !slices.ContainsFunc(parts.flattened(), func(p layoutPart) bool {
		return strings.IndexByte("TKV", p.verb) >= 0 ||
			p.modifier == "byte" || strings.HasPrefix(p.modifier, "big") || strings.HasPrefix(p.modifier, "little")
	})
	l.oneLine = strings.HasSuffix(l.ending, "\n") && strings.Count(parts.literals(), "\n") == 1
	l.plain = !slices.ContainsFunc(parts, func(p layoutPart) bool { return p.verb != 0 && p.source != "%k" && p.source != "%v" })

	var err error
	l.fields, err = kgo.NewRecordReader(nil, widened.String())
	return l, err
}

// isText reports whether the input is text. With sizes, or without a literal or JSON as in %v, it
// may be any file, and all its bytes are data.
func (l *layoutReader) isText() bool {
	return l.text && (l.parts.literals() != "" || l.parts[0].modifier == "json")
}

// isTextLayout is isText for json or a valid layout.
func isTextLayout(layout string) bool {
	if layout == jsonLayout {
		return true
	}
	l, err := newLayoutReader(nil, layout)
	return err == nil && l.isText()
}

// isConstant reports whether the part is a number that the layout itself gives, as in %p{3}.
func isConstant(p layoutPart) bool {
	_, err := strconv.Atoi(p.modifier)
	return err == nil && p.verb != 'h'
}

// open chooses how to read: a chunk at a time if the layout's ending can occur nowhere else in a
// record, otherwise as a stream.
func (l *layoutReader) open() recordSource {
	for _, verb := range []string{"k", "v"} {
		if first := slices.IndexFunc(l.parts, func(p layoutPart) bool { return p.verb == verb[0] }); first >= 0 && l.parts[first+1:].has(verb) {
			l.in.notef("the layout has %%%s more than once: only the last one is stored", verb)
		}
	}
	all := l.parts.flattened()
	ownSyntax := slices.ContainsFunc(all, func(p layoutPart) bool {
		return p.modifier == "json" || strings.HasPrefix(p.modifier, "re")
	})
	encoded := l.header != nil || slices.ContainsFunc(all, func(p layoutPart) bool { return p.isText() && p.modifier != "" })
	limit := l.in.limit(1)
	if encoded {
		limit = l.in.limit(encodedFactor)
	}
	if !l.text || ownSyntax || !l.uniqueEnding() {
		return l.stream(limit)
	}
	var whole []byte
	var chunkReader bytes.Reader
	buffered := bufio.NewReader(&chunkReader)
	return l.in.chunks(l.ending, limit, func(c chunk) (*inputRecord, error) {
		return l.parseChunk(c, func(text []byte) (*inputRecord, error) {
			if r := l.cut(text); r != nil {
				return r, nil
			}
			whole = append(append(whole[:0], text...), l.ending...)
			chunkReader.Reset(whole)
			buffered.Reset(&chunkReader)
			l.fields.SetReader(buffered)
			return l.next()
		})
	})
}

// cut is a quick way to parse a chunk whose fields are a plain key and value, since franz-go looks for a
// separator byte by byte. It returns nil for other layouts, and for a text that does not follow its own.
func (l *layoutReader) cut(text []byte) *inputRecord {
	if !l.plain {
		return nil
	}

	r := new(inputRecord)
	rest := l.in.keep(text)
	last := len(l.parts) - 2

	for i, p := range l.parts[:last+1] {
		field, found := rest, true
		switch {
		case p.verb == 0:
			rest, found = bytes.CutPrefix(rest, []byte(p.literal))
		case i < last:
			field, _, found = bytes.Cut(rest, []byte(l.parts[i+1].literal))
			rest = rest[len(field):]
		}

		switch {
		case !found:
			return nil
		case p.verb == 'k':
			r.Key = slices.Clip(field)
		case p.verb == 'v':
			r.Value = slices.Clip(field)
		}
	}
	return r
}

// uniqueEnding reports whether the layout ends in a literal whose last byte is in no other one.
func (l *layoutReader) uniqueEnding() bool {
	return l.ending != "" && !strings.Contains(l.parts[:len(l.parts)-1].literals(), l.ending[len(l.ending)-1:])
}

// oneField reports whether the layout is a single field of text and its ending.
func (l *layoutReader) oneField() bool { return len(l.parts) <= 2 && l.parts[0].isText() }

// parseChunk deals with blank lines, line endings and byte order marks around parse.
func (l *layoutReader) parseChunk(c chunk, parse func([]byte) (*inputRecord, error)) (*inputRecord, error) {
	// In a layout of one field a blank line is an empty field; in the others it is no record.
	if l.oneLine && !l.oneField() {
		c.text = bytes.TrimPrefix(c.text, []byte(byteOrderMark)) // of a file that was appended
		for blank, rest, ok := bytes.Cut(c.text, []byte("\n")); ok && isLineBreak(blank); blank, rest, ok = bytes.Cut(rest, []byte("\n")) {
			c.text = rest
			c.place.number++
		}
	}
	if !c.terminated {
		if !strings.HasSuffix(l.ending, "\n") && isLineBreak(c.text) {
			return nil, nil // the line break that ends the file
		}
		var whole bool
		c.text, whole = l.cutLastEnding(c.text)
		switch {
		case l.oneLine && bytes.Contains(c.text, []byte("\n")):
			if isLineBreak(c.text) {
				return nil, nil
			}
			return nil, l.mismatch(c, fmt.Errorf(`it ends in "\n", not in %q`, l.ending))
		case !whole && len(c.text) > 0:
			return nil, l.mismatch(c, fmt.Errorf("the input ends before its %q", l.ending))
		case !whole:
			return nil, nil
		}
	}
	r, err := parse(c.text)
	if err == nil {
		err = l.checkKey(r)
	}
	switch {
	case err != nil && len(bytes.TrimSpace(c.text)) == 0 && strings.HasSuffix(l.ending, "\n"):
		return nil, nil
	case err != nil:
		if missing := l.missingLiteral(c.text); missing != nil {
			err = missing
		} else if errors.Is(err, errTruncated) {
			err = errors.New("it has fewer fields than the layout")
		}
		return nil, l.mismatch(c, err)
	}
	r.place = c.place
	l.noteLineEnding(c)
	return r, nil
}

func isLineBreak(text []byte) bool { return len(bytes.Trim(text, "\r\n")) == 0 }

// cutLastEnding takes the layout's ending off the input's last record, which may lack the line
// break in it but nothing else.
func (l *layoutReader) cutLastEnding(text []byte) (rest []byte, whole bool) {
	if !strings.HasSuffix(l.ending, "\n") || len(text) == 0 {
		return text, false
	}
	needed := len(strings.TrimRight(l.ending, "\r\n"))
	for n := len(l.ending) - 1; n >= needed; n-- {
		if rest, ok := bytes.CutSuffix(text, []byte(l.ending[:n])); ok {
			return rest, true
		}
	}
	return text, false
}

// missingLiteral names the first separator of the layout that text lacks.
func (l *layoutReader) missingLiteral(text []byte) error {
	for _, p := range l.parts[:len(l.parts)-1] {
		var found bool
		if _, text, found = bytes.Cut(text, []byte(p.literal)); !found {
			return fmt.Errorf("%q is missing", p.literal)
		}
	}
	return nil
}

// mismatch is the error about a chunk that does not follow the layout.
func (l *layoutReader) mismatch(c chunk, err error) error {
	hint := "the input must follow the layout " + l.layout
	if l.leavesCarriageReturn(c.text) {
		hint += `; its lines end in \r\n (CRLF), which is -f '` + l.withCRLF() + "'"
	}
	return badInput(c.place, err, hint)
}

func (l *layoutReader) leavesCarriageReturn(text []byte) bool {
	return l.ending == "\n" && bytes.HasSuffix(text, []byte("\r"))
}

// withCRLF is a layout that ends in \n with \r\n in its place.
func (l *layoutReader) withCRLF() string {
	return strings.TrimSuffix(l.layout, l.parts[len(l.parts)-1].source) + `\r\n`
}

// noteLineEnding tells when the input's line endings are not the layout's. The bytes are stored
// all the same, because they may be meant.
func (l *layoutReader) noteLineEnding(c chunk) {
	switch {
	case c.place.number > 1 && !strings.Contains(l.ending, "\n") && bytes.HasPrefix(bytes.TrimPrefix(c.text, []byte("\r")), []byte("\n")):
		l.in.notef(`%v begins with a line break, which is stored; if records are on lines of their own, end the layout with \n`, c.place)
	case !l.oneLine, l.in.encoded && strings.HasSuffix(l.layout, `%v\n`) && bytes.HasSuffix(c.text, []byte("\r")):
	case !c.terminated && bytes.Contains(bytes.TrimSuffix(c.text, []byte("\r")), []byte("\r")):
		l.in.notef(`%v holds \r and ends without \n, so it is one record; if \r ends its lines, end the layout with \r`, c.place)
	case l.leavesCarriageReturn(c.text) && l.parts[len(l.parts)-2].modifier != "base64": // its decoder skips \r
		l.in.notef(`%v ends in \r\n (CRLF, as on Windows) and the carriage return is stored; to take it off, use -f '%s'`, c.place, l.withCRLF())
	case bytes.Contains(c.text, []byte("\n")):
		l.in.notef(`%v ends in \n without the rest of %q, so the line break and what follows are part of its record`, c.place, l.ending)
	}
}

// next has franz-go read one record, of which at least one byte is there.
func (l *layoutReader) next() (*inputRecord, error) {
	read, err := l.fields.ReadRecord()
	if err != nil {
		return nil, describeField(err)
	}
	r := &inputRecord{consumed: l.parts.has("o")}
	r.Topic, r.Key, r.Value, r.Headers = read.Topic, read.Key, read.Value, read.Headers
	// A field of the layout that is empty is not null: a null value would delete its key.
	if l.parts.has("k") {
		r.Key = app.OrEmpty(r.Key)
	}
	if l.parts.has("v") {
		r.Value = app.OrEmpty(r.Value)
	}
	for i := range r.Headers {
		if l.header.has("v") {
			r.Headers[i].Value = app.OrEmpty(r.Headers[i].Value)
		}
	}
	if read.Offset < anyPartition || read.Offset > math.MaxInt32 {
		return nil, fmt.Errorf("%d is no partition", read.Offset)
	}
	r.Partition, r.hasPartition = int32(read.Offset), l.parts.has("p") && read.Offset != anyPartition
	if l.parts.has("d") {
		r.Timestamp = read.Timestamp
		return r, rules.CheckTimestamp(r.Timestamp)
	}
	return r, nil
}

// describeField puts an error of franz-go's reader into words without the names of Go.
func describeField(err error) error {
	var number *strconv.NumError
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errTruncated
	case errors.As(err, &number) && errors.Is(err, strconv.ErrRange):
		return fmt.Errorf("the number %.40s is too large", number.Num)
	case errors.As(err, &number):
		return errors.New("a number is missing where the layout has one")
	case strings.HasPrefix(err.Error(), "encoding/hex: "):
		return errors.New("not hex: " + strings.TrimPrefix(err.Error(), "encoding/hex: "))
	}
	return err
}
