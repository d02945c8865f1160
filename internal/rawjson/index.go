package rawjson

import (
	"math"
	"unicode/utf8"
)

// Index checks a text of JSON in one pass, and notes where each value is. A caller then visits the values
// that it needs, as often as it likes, and skips the others at no cost. The pass takes a fraction of the
// time of a [jsontext.Decoder], which is why filters and validation use it for every record.
//
// An Index is reused from text to text, and is not for concurrent use.
type Index struct {
	// MaxDepth is how many arrays and objects may be within each other.
	MaxDepth int
	// MaxTokens bounds the memory, at 16 bytes for each name and value. An array or object that has more
	// is checked all the same, but is scanned again whenever it is visited: see [Index.IsLarge].
	MaxTokens int

	text   []byte
	tokens []token

	// limit is the length that tokens may reach in the current scan, and overflowed says that it has passed it.
	limit      int
	overflowed bool
}

// Token is a value, or the name of a member, in the text that an Index has read last.
type Token int32

const (
	// Root is the outermost value.
	Root Token = 0
	// None is what follows the last item of an array, or the last name of an object.
	None Token = -1

	// These stand for what follows within a large array or object, until it is scanned.
	unscannedItem   Token = -2
	unscannedMember Token = -3
)

// Kind is the type of a value, and the form in which it is written.
type Kind uint8

// The kinds of values.
const (
	Null Kind = iota
	False
	True
	Integer       // only digits, after an optional minus sign
	Decimal       // a number with a point, and no exponent
	Scientific    // a number with an exponent
	String        // without a backslash
	EscapedString // with one
	Array
	Object
)

// content says where the tokens within an array or object are.
type content uint8

const (
	empty     content = iota
	following         // they follow its own token
	unscanned         // there are more than MaxTokens
)

type token struct {
	start, end uint32
	next       Token // the next item of the array, or the next name of the object
	kind       Kind
	content    content
}

// Read reports whether text is one value of valid JSON in UTF-8. Names may repeat, and a string may
// have the escape of half a surrogate pair. The other methods are only for a text that is valid.
func (x *Index) Read(text []byte) bool {
	if len(text) > math.MaxInt32 {
		return false
	}
	x.text = text
	x.tokens = x.tokens[:0]

	end := x.scanOutermost(skipSpace(text, 0))
	return end != invalid && skipSpace(text, end) == len(text) && utf8.Valid(text)
}

// Release lets go of the text, and of the memory that an unusually large one has needed.
func (x *Index) Release() {
	const maxKeptTokens = 1 << 18

	x.text = nil
	if cap(x.tokens) > maxKeptTokens {
		x.tokens = nil
	}
}

// Kind returns the kind of a token.
func (x *Index) Kind(t Token) Kind { return x.tokens[t].kind }

// Bytes returns a token as it is written.
func (x *Index) Bytes(t Token) []byte {
	token := &x.tokens[t]
	return x.text[token.start:token.end]
}

// Text returns the content of a string or a name, as [Text] does.
func (x *Index) Text(t Token) []byte {
	token := &x.tokens[t]
	if token.kind == EscapedString {
		return Text(x.text[token.start:token.end])
	}
	return x.text[token.start+1 : token.end-1]
}

// ValueOf returns the value of the member that has this name.
func (x *Index) ValueOf(name Token) Token { return name + 1 }

// IsLarge reports whether an array or object has more than MaxTokens. A visit to it then takes time for
// each of its bytes, and the tokens of an item or member are valid only until the next one is asked for.
func (x *Index) IsLarge(container Token) bool { return x.tokens[container].content == unscanned }

// First returns the first item of an array or the first name of an object, or None.
func (x *Index) First(container Token) Token {
	if x.tokens[container].content == following {
		return container + 1
	}
	return x.scanFirst(container)
}

// Next returns the item or the name after this one, or None.
func (x *Index) Next(t Token) Token {
	if next := x.tokens[t].next; next >= None {
		return next
	}
	return x.scanNext(t)
}

// Find returns the first name that has this text, among a name and those after it, or None.
func (x *Index) Find(name Token, text string) Token {
	for ; name != None; name = x.Next(name) {
		// Most names are ruled out by their length.
		token := &x.tokens[name]
		mayMatch := int(token.end-token.start) == len(text)+len(`""`) || token.kind == EscapedString
		if mayMatch && string(x.Text(name)) == text {
			return name
		}
	}
	return None
}

// scanFirst is First for a container that no tokens follow.
func (x *Index) scanFirst(container Token) Token {
	token := x.tokens[container]
	if token.content == empty {
		return None
	}

	// All that is around a large container is large too, so nothing after its token is still in use.
	x.tokens = x.tokens[:container+1]
	if token.kind == Object {
		return x.scanPart(int(token.start), unscannedMember)
	}
	return x.scanPart(int(token.start), unscannedItem)
}

// scanNext is Next within a large container. The new tokens take the place of the old ones.
func (x *Index) scanNext(t Token) Token {
	part := x.tokens[t].next
	value := t
	if part == unscannedMember {
		value = x.ValueOf(t)
	}

	separator := skipSpace(x.text, int(x.tokens[value].end))
	if x.text[separator] != ',' {
		return None
	}

	x.tokens = x.tokens[:t]
	return x.scanPart(separator, part)
}

// scanPart scans the item or member that follows a comma or an opening bracket of a large container.
func (x *Index) scanPart(separator int, part Token) Token {
	first := Token(len(x.tokens))

	at := skipSpace(x.text, separator+1)
	if part == unscannedMember {
		at = x.scanName(at)
	}
	x.scanOutermost(at)

	x.tokens[first].next = part
	return first
}
