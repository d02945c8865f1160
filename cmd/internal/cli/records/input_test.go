package records

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
)

// readInput reads all records of a topic that takes 1,000 bytes, and shows each as key=value with
// whatever else it has.
func readInput(layout string, from io.Reader) (records []string, notes string, err error) {
	show := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return string(b)
	}
	in := &input{from: from, maxRecord: 1000, notef: func(format string, args ...any) { notes += fmt.Sprintf(format, args...) }}
	read, err := recordReader(in, layout)
	for err == nil {
		var r *inputRecord
		if r, err = read(); err != nil {
			break
		}
		text := show(r.Key) + "=" + show(r.Value)
		for _, h := range r.Headers {
			text += " " + h.Key + ":" + show(h.Value)
		}
		if r.hasPartition {
			text += fmt.Sprint(" p", r.Partition)
		}
		if !r.Timestamp.IsZero() {
			text += fmt.Sprint(" @", r.Timestamp.UnixMilli())
		}
		records = append(records, text)
	}
	if err == io.EOF {
		err = nil
	}
	return records, notes, err
}

func TestInput(t *testing.T) {
	const keyed, bom = `%k:%v\n`, byteOrderMark
	tests := []struct {
		name, layout, input string
		want                string // the records, separated by |
		note, err           string
	}{
		{name: "nothing", layout: keyed},
		{name: "plain lines keep blank ones", layout: `%v\n`, input: "a\n\n \nb", want: "null=a|null=|null= |null=b"},
		{name: "blank lines", layout: keyed, input: "\na:1\n\n \r\nb:2\n\n", want: "a=1|b=2"},
		{name: "empty is not null", layout: keyed, input: "a:\n:1\n:", want: "a=|=1|="},
		{name: "no value in the layout", layout: `%k\n`, input: "a\n", want: "a=null"},
		{name: "separator in the value", layout: keyed, input: "a:1:2\n", want: "a=1:2"},
		{name: "missing separator", layout: keyed, input: "a:1\n\nnone\nb:2\n", want: "a=1", err: `line 3: ":" is missing`},
		{name: "missing separator, other ending", layout: `%k=%v;`, input: "a=1;b;c=3;", want: "a=1", err: `input record 2: "=" is missing`},
		{name: "missing separator before JSON", layout: `%k:%v{json}\n`, input: "a:{}\n\nb:{\n}\nc\nd:1\n", want: "a={}|b={}", err: `input record 3: ":" is missing`},
		{name: "line break after the last ending", layout: `%k=%v;`, input: "a=1;\n", want: "a=1"},
		{name: "cut before the ending", layout: `%k=%v;`, input: "a=1;b=2", want: "a=1", err: `ends before its ";"`},
		{name: "cut before the quote", layout: `"%v"\n`, input: "\"a\"\n\"b", want: "null=a", err: "line 2"},
		{name: "quote without line break", layout: `"%v"\n`, input: `"a"`, want: "null=a"},
		{name: "two lines a record", layout: `%k\n%v\n`, input: "a\n\n\nb", want: "a=|=b"},
		{name: "half a separator at the end", layout: `%k::%v::`, input: "a::1::b", want: "a=1", err: "ends in the middle"},
		{name: "byte order marks", layout: keyed, input: bom + "a:1\n" + bom + "a:2\n", want: "a=1|a=2"},
		{name: "byte order mark, plain", layout: `%v\n`, input: bom + "a\n", want: "null=a"},
		{name: "a whole file keeps its bytes", layout: `%v`, input: "\xff\xfea\x00\r\n", want: "null=\xff\xfea\x00\r\n"},
		{name: "sizes keep their bytes", layout: `%V{3}%v`, input: bom + "\n\n\n", want: "null=" + bom + "|null=\n\n\n"},
		{name: "binary lines", layout: `%v\n`, input: "\x00\xff\x80\n", want: "null=\x00\xff\x80"},
		{name: "CRLF stays", layout: keyed, input: "a:1\r\n", want: "a=1\r", note: `-f '%k:%v\r\n'`},
		{name: "CRLF in the layout", layout: `%k:%v\r\n`, input: "a:1\r\n\r\n\nb:2", want: "a=1|b=2"},
		{name: "LF under a CRLF layout", layout: `%v\r\n`, input: "a\nb\r\n", want: "null=a\nb", note: "line 1 ends in \\n without"},
		{name: "LF after the last CRLF", layout: `%v\r\n`, input: "a\r\n\n", want: "null=a"},
		{name: "only LF under a CRLF layout", layout: `%k:%v\r\n`, input: "a:1\nb:2\n", err: `line 1: it ends in "\n", not in "\r\n"`},
		{name: "missing separator under a CRLF layout", layout: `%k:%v\r\n`, input: "none\nb:2\r\n", err: `line 1: ":" is missing`},
		{name: "lines under another ending", layout: `%k=%v;`, input: "a=1;\nb=2;\n", want: "a=1|\nb=2", note: "record 2 begins with a line break"},
		{name: "lines without an ending", layout: `%k:%v`, input: "a:1\nb:2", want: "a=1\nb:2", note: `-f '%k:%v\n'`},
		{name: "CRLF after base64", layout: `%v{base64}\n`, input: "YQ==\r\n", want: "null=a"},
		{name: "blank line in a regular expression", layout: `%v{re[.*]}\n`, input: "a\n\nb\n", want: "null=a|null=|null=b"},
		{name: "space after JSON values", layout: `%v{json}`, input: "{} [] \r\n", want: "null={}|null=[]"},
		{name: "any partition", layout: `%p %v\n`, input: "-1 x\n", want: "null=x"},
		{name: "JSON time that is not set", layout: "json", input: `{"value":1,"timestamp":"0001-01-01T00:00:00Z"}`, want: "null=1"},
		{name: "CR alone", layout: `%v\n`, input: "a\rb\r", want: "null=a\rb\r", note: `end the layout with \r`},
		{name: "UTF-16", layout: `%v\n`, input: "\xff\xfea\x00\n\x00", err: "UTF-16"},
		{name: "UTF-16, big endian", layout: "json", input: "\xfe\xff\x00{", err: "UTF-16"},
		{name: "UTF-32", layout: keyed, input: "\xff\xfe\x00\x00a\x00\x00\x00", err: "UTF-32"},
		{name: "encoded", layout: `%k{hex} %v{base64}\n`, input: "00ff /w==\n \n", want: "\x00\xff=\xff|="},
		{name: "not hex", layout: `%v{hex}\n`, input: "0g\n", err: "line 1: not hex"},
		{name: "partition and time", layout: `%p %o %d %v\n`, input: "2 -9 1793527200000 x\n", want: "null=x p2 @1793527200000"},
		{name: "partition beyond 32 bits", layout: `%p %v\n`, input: "4294967296 x\n", err: "4294967296 is no partition"},
		{name: "no number", layout: `%p %v\n`, input: "one x\n", err: "line 1: a number is missing"},
		{name: "time beyond 2262", layout: `%d %v\n`, input: "1793527200000000 x\n", err: "not between 1678 and 2262"},
		{name: "headers", layout: `%v %H %h{%k=%v;}\n`, input: "x 2 h=;h=1;\n", want: "null=x h: h:1"},
		{name: "cut between headers", layout: `%V %v%H %h{%k=%v;}`, input: "1 x1 h=;1 y2 h=1;", want: "null=x h:", err: "input record 2: the input ends"},
		{name: "whole headers at the end", layout: `%V %v%H %h{%k=%v;}`, input: "0 1 h=1;", want: "null= h:1"},
		{name: "cut in a sized value", layout: `%V %v\n`, input: "3 a\nb\n5 abcd", want: "null=a\nb", err: "input record 2: the input ends"},
		{name: "a verb twice", layout: `%v,%v\n`, input: "a,b\n", want: "null=b", note: "only the last"},
		{name: "no verb", layout: "csv", err: "no verb"},
		{name: "no separator", layout: `%k%v\n`, err: "nothing separates %k from %v"},
		{name: "JSON lines", layout: "json", input: bom + "{\"value\":\"\"}\r\n \n{\"value\":null,\"key\":\"\"}\nx", want: "null=|=null", err: "line 4: not JSON"},
		{name: "JSON values as typed", layout: "json", input: `{"key":12345678901234567890,"value":{"z": 1.10,"a":[1e400,"\ud800"]}}`, want: `12345678901234567890={"z": 1.10,"a":[1e400,"\ud800"]}`},
		{name: "JSON punctuation in strings", layout: "json", input: `{ "k\u0065y" : "\\\",:}]" , "headers" : [ ] , "value" : [{"]":"\\"},[]] }`, want: `\",:}]=[{"]":"\\"},[]]`},
		{name: "JSON headers", layout: "json", input: `{"value":true,"headers":{"h":"","h":null,"n":1}}`, want: "null=true h: h:null n:1"},
		{name: "JSON coordinates", layout: "json", input: `{"value":1,"partition":0.0,"timestamp":1793527200000}`, want: "null=1 p0 @1793527200000"},
		{name: "JSON time with a zone", layout: "json", input: `{"value":1,"timestamp":"2026-11-01 11:00:00.5+0100"}`, want: "null=1 @1793527200500"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			for _, wrap := range []func(io.Reader) io.Reader{iotest.DataErrReader, iotest.OneByteReader} {
				records, notes, err := readInput(test.layout, wrap(strings.NewReader(test.input)))
				if diff := cmp.Diff(test.want, strings.Join(records, "|")); diff != "" {
					t.Errorf("(-want +got):\n%s", diff)
				}
				if (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
					t.Errorf("error %v, want %q", err, test.err)
				}
				if (notes == "") != (test.note == "") || !strings.Contains(notes, test.note) {
					t.Errorf("notes %q, want %q", notes, test.note)
				}
			}
		})
	}
}

func TestUTF16WithoutMark(t *testing.T) {
	for input, encoding := range map[string]string{
		"o\x00n\x00e\x00\n\x00":        "UTF-16LE",
		"\xe9\x00\n\x00\x34\x04\n\x00": "UTF-16LE",
		"\x00\xe9\x00\n\x04\x34\x00\n": "UTF-16BE",
	} {
		if _, _, err := readInput(`%v\n`, strings.NewReader(input)); err == nil || !strings.Contains(err.Error(), encoding) {
			t.Errorf("%q: got %v, want a refusal of %s", input, err, encoding)
		}
	}
}

func TestZeroBytesInLinesAreNoUTF16(t *testing.T) {
	for _, input := range []string{
		"abcdef\x00\n",
		"ab\x00\ncd\x00\nefg\x00\nh",
		"\x00\x00\x00\x00\x01a\n\x00\x00\x00\x00\x01\n\x00",
	} {
		if _, _, err := readInput(`%v\n`, strings.NewReader(input)); err != nil {
			t.Errorf("%q: %v", input, err)
		}
	}
}

// endless is an input of one byte, which counts what is taken from it.
type endless struct {
	b    byte
	read int
}

// Read implements io.Reader.
func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = e.b
	}
	e.read += len(p)
	return len(p), nil
}

func TestLongRecordIsRejectedEarly(t *testing.T) {
	for layout, start := range map[string]string{
		`%v\n`: "", `%k:%v\n`: "", `%v`: "", `%k\n%v\n`: "k\n", `%v{hex}\n`: "", `%k{re[1]}%v`: "", "json": `{"value":"`,
		`%V %v`: "999999999999 ", `%p %v\n`: "", `%H %h{%K{999}%k}`: "999999999999 ",
	} {
		rest := &endless{b: '1'}
		_, _, err := readInput(layout, io.MultiReader(strings.NewReader(start), rest))
		if err == nil || !strings.Contains(err.Error(), " 1 is longer than") || rest.read > 17<<20 {
			t.Errorf("%s: %v, after %d bytes", layout, err, rest.read)
		}
	}
}

func TestFailedReadGivesNoPartialRecord(t *testing.T) {
	broken := errors.New("input/output error")
	for layout, text := range map[string]string{`%v\n`: "a\nb", `%V %v\n`: "1 a\n2 b", "json": "{\"value\":\"a\"}\n{\"value\":1}"} {
		records, _, err := readInput(layout, io.MultiReader(strings.NewReader(text), iotest.ErrReader(broken)))
		if len(records) != 1 || !errors.Is(err, broken) {
			t.Errorf("%s: %q, %v", layout, records, err)
		}
	}
}

func TestInputForASchemaMayBeLongerThanTheRecord(t *testing.T) {
	const batchAsJSON = 3 << 20 // of 434 kB in Protobuf
	in := input{maxRecord: 1 << 20, encoded: true}
	if limit := in.limit(1); limit < batchAsJSON {
		t.Errorf("a line may have %d bytes", limit)
	}
}
