package records

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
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
	isText := l.isText()
	at, gaps := place{file: l.in.name, unit: "input record"}, l.gaps()
	return func() (*inputRecord, error) {
		at.number++
		budget.left = limit
		if at.number == 1 && isText {
			if err := l.in.checkEncoding(buffered, l.oneLine); err != nil {
				return nil, err
			}
		}
		for slices.ContainsFunc(gaps, func(gap string) bool { return skipPrefix(buffered, gap) }) {
			budget.left = limit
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
			c := chunk{place: at}
			if strings.Contains(err.Error(), `read "\r" when`) { // franz-go met it in place of a literal
				c.text = []byte("\r")
			}
			return nil, l.mismatch(c, err)
		}
		r.place = at
		if l.text && l.ending == "\n" && bytes.HasSuffix(r.Value, []byte("\r")) {
			l.in.notef(`the value of %v ends in a carriage return, which is stored; for lines that end in CRLF, write \r\n for \n in the layout`, at)
		}
		if last := len(l.parts) - 1; isText && l.parts.delimited(last) && bytes.Contains(bytes.TrimSpace(r.Value), []byte("\n")) {
			l.in.notef(`the layout has no ending, so all lines of the input are one record; for one record a line, use -f '%s\n'`, l.layout)
		}
		return r, nil
	}
}

// gaps are what may stand between two records of a stream without being part of one.
func (l *layoutReader) gaps() []string {
	switch {
	case l.parts[0].modifier == "json":
		return []string{"\n", "\r", " ", "\t"}
	case l.text && l.oneLine && !l.oneField():
		return []string{"\n", "\r\n"}
	}
	return nil
}

// isDecimal reports whether the part is a number in digits, which the end of the input may end.
func isDecimal(p layoutPart) bool {
	return p.verb != 0 && !p.isText() && (p.modifier == "" || p.modifier == "ascii" || p.modifier == "number")
}

// checkKey rejects a key that ran into the next line in search of its separator.
func (l *layoutReader) checkKey(r *inputRecord) error {
	if !l.oneLine || !bytes.Contains(r.Key, []byte("\n")) {
		return nil
	}

	for i, p := range l.parts {
		if p.source == "%k" && l.parts.delimited(i) && i+2 < len(l.parts) {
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
