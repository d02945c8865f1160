package rawjson

import (
	"encoding/binary"
	"math/bits"
)

// This file has the grammar of JSON, for an Index. Each function takes the position at which something
// begins in the text, and returns the position after it, or invalid.

const invalid = -1

// scanOutermost scans a value, and keeps the tokens within it unless they are more than MaxTokens.
func (x *Index) scanOutermost(at int) int {
	own := len(x.tokens)
	x.limit = own + x.MaxTokens
	x.overflowed = false

	end := x.scanValue(at, 0)
	if x.overflowed {
		x.tokens = x.tokens[:own+1]
		x.tokens[own].content = unscanned
	}
	return end
}

// scanValue scans a value that is within depth arrays and objects.
func (x *Index) scanValue(at, depth int) int {
	text := x.text

	var end int
	var kind Kind
	switch byteAt(text, at) {
	case '"':
		// Most strings have no escapes, and need no call.
		kind = String
		end = skipPlain(text, at+1) + 1
		if byteAt(text, end-1) != '"' {
			end, kind = scanString(text, at)
		}
	case '{':
		return x.scanContainer(at, depth+1, Object, '}')
	case '[':
		return x.scanContainer(at, depth+1, Array, ']')
	case 'n':
		kind = Null
		end = scanWord(text, at, "null")
	case 'f':
		kind = False
		end = scanWord(text, at, "false")
	case 't':
		kind = True
		end = scanWord(text, at, "true")
	default:
		end, kind = scanNumber(text, at)
	}

	x.add(kind, at, end)
	return end
}

// add appends a token.
func (x *Index) add(kind Kind, start, end int) {
	// The compiler would build a literal on the stack and copy it, which stalls the processor.
	x.tokens = append(x.tokens, token{})
	added := &x.tokens[len(x.tokens)-1]
	added.start = uint32(start)
	added.end = uint32(end)
	added.next = None
	added.kind = kind
}

// scanContainer scans an array or an object.
func (x *Index) scanContainer(at, depth int, kind Kind, closing byte) int {
	if depth > x.MaxDepth {
		return invalid
	}
	text := x.text
	own := len(x.tokens)
	x.add(kind, at, at)

	at = skipSpace(text, at+1)
	if byteAt(text, at) == closing {
		x.tokens[own].end = uint32(at + 1)
		return at + 1
	}

	for {
		part := len(x.tokens)
		if kind == Object {
			// Most names have no escapes and no space before their colon, and need no call.
			quote := skipPlain(text, at+1)
			if byteAt(text, at) == '"' && byteAt(text, quote) == '"' && byteAt(text, quote+1) == ':' {
				x.add(String, at, quote+1)
				at = skipSpace(text, quote+2)
			} else {
				at = x.scanName(at)
			}
		}

		at = x.scanValue(at, depth)
		if at == invalid {
			return invalid
		}

		at = skipSpace(text, at)
		if byteAt(text, at) != ',' {
			break
		}
		at = skipSpace(text, at+1)

		x.tokens[part].next = Token(len(x.tokens))
		if len(x.tokens) > x.limit {
			// The tokens are of no more use, but the rest of the text must still be checked.
			x.overflowed = true
			x.tokens = x.tokens[:own+1]
		}
	}

	if byteAt(text, at) != closing {
		return invalid
	}
	x.tokens[own].end = uint32(at + 1)
	x.tokens[own].content = following
	return at + 1
}

// scanName scans the name of a member, with its colon and the white space before its value.
func (x *Index) scanName(at int) int {
	text := x.text
	if byteAt(text, at) != '"' {
		return invalid
	}

	end, kind := scanString(text, at)
	x.add(kind, at, end)

	colon := skipSpace(text, end)
	if byteAt(text, colon) != ':' {
		return invalid
	}
	return skipSpace(text, colon+1)
}

// byteAt returns zero, with which nothing in JSON begins, at the end of the text and at invalid.
func byteAt(text []byte, at int) byte {
	if uint(at) < uint(len(text)) {
		return text[at]
	}
	return 0
}

func skipSpace(text []byte, at int) int {
	for uint(at) < uint(len(text)) && text[at] <= ' ' && isSpace[text[at]] {
		at++
	}
	return at
}

var isSpace = [256]bool{' ': true, '\t': true, '\n': true, '\r': true}

func scanWord(text []byte, at int, word string) int {
	end := at + len(word)
	if end > len(text) || string(text[at:end]) != word {
		return invalid
	}
	return end
}

// Strings and digits are read eight bytes at a time. A byte times eachByte fills such a word.
const (
	wordSize = 8
	eachByte = 0x0101010101010101
	highBits = 0x80 * eachByte
)

// skipPlain skips the bytes of a string that stand for themselves. It stops at a quote, a backslash or
// a control character, and where less than a word of the text is left.
func skipPlain(text []byte, at int) int {
	for ; at+wordSize <= len(text); at += wordSize {
		word := binary.LittleEndian.Uint64(text[at : at+wordSize : at+wordSize])

		// Each subtraction sets the high bit of the bytes that it looks for. It borrows only from later
		// bytes, so the first mark is right. Flipping 0x02 puts the quote next to the control characters.
		quotesAndControls := (word ^ 0x02*eachByte) - 0x21*eachByte
		backslashes := (word ^ '\\'*eachByte) - eachByte

		// A byte that had its high bit before is a part of a character beyond ASCII.
		if marks := (quotesAndControls | backslashes) &^ word & highBits; marks != 0 {
			return at + bits.TrailingZeros64(marks)>>3
		}
	}
	return at
}

// scanString leaves it to the caller to check that the string is UTF-8.
func scanString(text []byte, at int) (end int, kind Kind) {
	kind = String
	at++

	for at != invalid {
		at = skipPlain(text, at)

		switch c := byteAt(text, at); {
		case c == '"':
			return at + 1, kind
		case c == '\\':
			kind = EscapedString
			at = scanEscape(text, at)
		case c < ' ':
			at = invalid
		default:
			at++
		}
	}
	return invalid, kind
}

func scanEscape(text []byte, at int) int {
	switch byteAt(text, at+1) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return at + 2
	case 'u':
		end := at + len(`\u0000`)
		for digit := at + 2; digit < end; digit++ {
			if !isHexDigit(byteAt(text, digit)) {
				return invalid
			}
		}
		return end
	}
	return invalid
}

func isHexDigit(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F'
}

func scanNumber(text []byte, at int) (end int, kind Kind) {
	if at == invalid {
		return invalid, kind
	}
	if byteAt(text, at) == '-' {
		at++
	}

	kind = Integer
	end = skipDigits(text, at)
	if end == at || text[at] == '0' && end > at+1 {
		return invalid, kind
	}

	if byteAt(text, end) == '.' {
		kind = Decimal
		at = end + 1
		end = skipDigits(text, at)
		if end == at {
			return invalid, kind
		}
	}

	if c := byteAt(text, end); c == 'e' || c == 'E' {
		return scanExponent(text, end), Scientific
	}
	return end, kind
}

func scanExponent(text []byte, at int) int {
	at++
	if sign := byteAt(text, at); sign == '+' || sign == '-' {
		at++
	}

	end := skipDigits(text, at)
	if end == at {
		return invalid
	}
	return end
}

func skipDigits(text []byte, at int) int {
	for ; at+wordSize <= len(text); at += wordSize {
		// The digits become 0 to 9, and the addition sets the high bit of every greater byte.
		values := binary.LittleEndian.Uint64(text[at:at+wordSize:at+wordSize]) ^ '0'*eachByte
		if marks := ((values + (0x80-10)*eachByte) | values) & highBits; marks != 0 {
			return at + bits.TrailingZeros64(marks)>>3
		}
	}

	for at < len(text) && text[at]-'0' <= 9 {
		at++
	}
	return at
}
