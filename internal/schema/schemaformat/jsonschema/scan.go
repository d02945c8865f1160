package jsonschema

import (
	"bytes"
	"encoding/json"
	"hash/maphash"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// accepts reports whether payload is certainly valid. If it is not certain, b stays as it was.
func (p *plan) accepts(payload []byte, b *core.Budget) bool {
	s := scanner{data: payload, budget: *b}
	if !s.value(p, 0) || s.next() != 0 || s.at < len(payload) || !utf8.Valid(payload) {
		return false
	}
	*b = s.budget
	return true
}

// scanner checks JSON's syntax and a plan in one pass. Its methods report false both for invalid
// input and for rare forms, such as exponents, which they leave to the library.
type scanner struct {
	data   []byte
	at     int
	budget core.Budget
}

// next skips white space and returns the following byte, or 0 at the end.
func (s *scanner) next() byte {
	for ; s.at < len(s.data); s.at++ {
		if c := s.data[s.at]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

func (s *scanner) take(c byte) bool {
	if s.next() != c {
		return false
	}
	s.at++
	return true
}

func (s *scanner) word(w string) bool {
	if len(s.data)-s.at < len(w) || string(s.data[s.at:s.at+len(w)]) != w {
		return false
	}
	s.at += len(w)
	return true
}

func (s *scanner) value(p *plan, depth int) bool {
	c, ok := classOfByte(s.next()), true
	start := s.at
	if c == classInteger {
		c, ok = s.number()
	}
	r := p[c]
	if !ok || r == nil || depth == core.MaxDepth || !s.budget.Spend(1) {
		return false
	}
	switch c {
	case classObject:
		ok = s.object(r, depth+1)
	case classArray:
		ok = s.array(r, depth+1)
	case classString:
		ok = s.text(r)
	case classNull, classBoolean:
		ok = s.word("null") || s.word("true") || s.word("false")
	default:
		ok = r.bounds == nil || r.inBounds(s.data[start:s.at], c)
	}
	return ok && (r.allowed == nil || r.allowed[string(s.data[start:s.at])])
}

func (s *scanner) digits() []byte {
	start, end := s.at, s.at
	for end < len(s.data) && s.data[end]-'0' <= 9 {
		end++
	}
	s.at = end
	return s.data[start:end]
}

func (s *scanner) number() (c class, ok bool) {
	start := s.at
	s.word("-")
	whole := s.digits()
	c, ok = classInteger, len(whole) == 1 || len(whole) > 1 && whole[0] != '0'
	if s.word(".") {
		fraction := s.digits()
		ok = ok && len(fraction) > 0
		if len(bytes.TrimRight(fraction, "0")) > 0 {
			c = classFraction
		}
	}
	return c, ok && s.at-start <= 32
}

// inBounds relies on rounding to keep the order of numbers: if the floats differ, so do the exact
// values, in the same direction.
func (r *rule) inBounds(number []byte, c class) bool {
	v, err := strconv.ParseFloat(string(number), 64)
	for _, b := range r.bounds {
		if v*b.sign < b.limit*b.sign || v == b.limit && (!b.reachable || c != classInteger) {
			return false
		}
	}
	return err == nil
}

// quoted reads a string, and returns what is between its quotes.
func (s *scanner) quoted() (content []byte, escaped, ok bool) {
	if !s.take('"') {
		return nil, false, false
	}
	data, start := s.data, s.at
	for i := start; i < len(data) && data[i] >= ' '; i++ {
		switch data[i] {
		case '"':
			s.at = i + 1
			return data[start:i], escaped, !escaped || json.Valid(data[start-1:i+1])
		case '\\':
			escaped = true
			i++
		}
	}
	return nil, false, false
}

func (s *scanner) text(r *rule) bool {
	content, escaped, ok := s.quoted()
	if low, high := r.schema.MinLength, r.schema.MaxLength; low != nil || high != nil {
		ok = ok && !escaped && within(utf8.RuneCount(content), low, high)
	}
	if p, has := r.schema.Pattern.(*pattern); has {
		return ok && !escaped && p.accepts(content, &s.budget)
	}
	return ok
}

func within(n int, low, high *int) bool {
	return (low == nil || n >= *low) && (high == nil || n <= *high)
}

func (s *scanner) array(r *rule, depth int) bool {
	s.at++
	count := 0
	for ; !s.take(']'); count++ {
		if count > 0 && !s.take(',') || !s.value(r.items, depth) {
			return false
		}
	}
	return within(count, r.schema.MinItems, r.schema.MaxItems)
}

func (s *scanner) object(r *rule, depth int) bool {
	s.at++
	var seen uint64
	hashes := make([]uint64, 0, 32) // of the names; this many stay on the stack
	for first := true; !s.take('}'); first = false {
		if !first && !s.take(',') {
			return false
		}
		name, escaped, ok := s.quoted()
		p := r.property(name)
		if !ok || escaped || !s.take(':') || !s.value(p.plan, depth) {
			return false
		}
		seen |= p.bit
		hashes = append(hashes, maphash.Bytes(nameSeed, name))
	}
	return seen == r.required && areDistinct(hashes)
}

var nameSeed = maphash.MakeSeed()

// areDistinct sorts hashes, and reports whether no two are equal.
func areDistinct(hashes []uint64) bool {
	slices.Sort(hashes)
	return len(slices.Compact(hashes)) == len(hashes)
}
