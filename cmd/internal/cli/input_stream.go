package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// stream reads a layout whose records cannot be found without parsing them: one with sizes, with
// JSON values or regular expressions, or without an ending of its own.
func (l *layoutReader) stream(limit int) recordSource {
	from := io.Reader(&stickyReader{from: l.in.from})
	if strings.HasSuffix(l.ending, "\n") {
		lineBreak := "\n"
		if strings.HasSuffix(l.ending, "\r\n") {
			lineBreak = "\r\n"
		}
		from = &lastLine{in: from, lineBreak: lineBreak}
	}
	budget := &budgetReader{from: from, atEnd: io.EOF}
	if last := len(l.header) - 1; l.parts[len(l.parts)-1].verb == 'h' && !l.header.delimited(last) && !isDecimal(l.header[last]) {
		budget.atEnd = errTruncated // franz-go takes io.EOF between two headers for the record's end
	}
	buffered := bufio.NewReader(budget)
	l.fields.SetReader(buffered)
	// Without a literal or JSON, as in %v, the input may be any file, and all its bytes are data.
	isText := l.text && (l.parts.literals() != "" || l.parts[0].modifier == "json")
	at := place{unit: "input record"}
	return func() (*inputRecord, error) {
		at.number++
		budget.left = limit
		if at.number == 1 && isText {
			if err := checkEncoding(buffered, l.oneLine()); err != nil {
				return nil, err
			}
		}
		if l.text && l.oneLine() || l.parts[0].modifier == "json" {
			for skipPrefix(buffered, "\n") || skipPrefix(buffered, "\r\n") {
				budget.left = limit
			}
		}
		if _, err := buffered.Peek(1); errors.Is(err, budget.atEnd) {
			return nil, io.EOF
		}
		r, err := l.next()
		switch {
		case errors.Is(err, errTooLong):
			return nil, l.in.tooLong(at, limit)
		case err != nil && budget.failed != nil:
			return nil, unreadable(at, budget.failed)
		case err == nil:
			err = l.checkKey(r)
		}
		if err != nil {
			return nil, badInput(at, err, "the input must follow the layout "+l.layout)
		}
		r.place = at
		if l.text && l.ending == "\n" && bytes.HasSuffix(r.Value, []byte("\r")) {
			l.in.notef(`the value of %v ends in a carriage return, which is stored; for lines that end in CRLF, write \r\n for \n in the layout`, at)
		}
		return r, nil
	}
}

// isDecimal reports whether the part is a number in digits, which the end of the input may end.
func isDecimal(p layoutPart) bool {
	return p.verb != 0 && !p.isText() && (p.modifier == "" || p.modifier == "ascii" || p.modifier == "number")
}

// checkKey rejects a key that ran into the next line in search of its separator.
func (l *layoutReader) checkKey(r *inputRecord) error {
	for i, p := range l.parts {
		if p.source == "%k" && l.parts.delimited(i) && l.oneLine() && bytes.Contains(r.Key, []byte("\n")) {
			return fmt.Errorf("%q is missing in its first line", l.parts[i+1].literal)
		}
	}
	return nil
}

// budgetReader fails with errTooLong when it is asked for more than the bytes that are left.
type budgetReader struct {
	from   io.Reader
	left   int
	atEnd  error // what it returns for io.EOF
	failed error // any other error of from
}

// Read implements io.Reader.
func (b *budgetReader) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, errTooLong
	}
	n, err := b.from.Read(p[:min(len(p), b.left)])
	b.left -= n
	if errors.Is(err, io.EOF) {
		return n, b.atEnd
	}
	b.failed = err
	return n, err
}

// lastLine ends the last line of an input that does not do so itself.
type lastLine struct {
	in        io.Reader // repeats io.EOF
	lineBreak string    // what is still to be added
	open      bool      // the last byte of the input was no line feed
}

// Read implements io.Reader.
func (l *lastLine) Read(p []byte) (int, error) {
	n, err := l.in.Read(p)
	if n > 0 {
		l.open = p[n-1] != '\n'
	}
	if !errors.Is(err, io.EOF) || !l.open || l.lineBreak == "" {
		return n, err
	}
	added := copy(p[n:], l.lineBreak)
	l.lineBreak = l.lineBreak[added:]
	return n + added, nil
}
