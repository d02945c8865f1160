package jsonschema

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// maxTokens keeps a scanner's index at about 2 MiB, however large a record is.
const maxTokens = 1 << 17

// scanner checks a record against a plan, without building its values.
//
// All its work counts against a budget that is linear in the size of the record, whatever the schema. It
// gives up when that is spent, and on what only the library can judge. From then on each rule ends at once.
type scanner struct {
	rawjson.Index
	budget core.Budget
	hashes []uint64 // a stack, of the names or items that are being compared
}

var scanners = sync.Pool{New: func() any {
	return &scanner{Index: rawjson.Index{MaxDepth: core.MaxDepth, MaxTokens: maxTokens}}
}}

// accepts reports whether payload is certainly valid. If it is not certain, b stays as it was.
func (p *plan) accepts(payload []byte, b *core.Budget) bool {
	s := scanners.Get().(*scanner)
	defer s.release()

	// An attempt that fails is free, so it must not use what earlier records have left over.
	var own core.Budget
	own.Grant(payload)
	visits := min(b.Visits, own.Visits)
	s.budget.Visits = visits

	isValid := s.Read(payload) && s.isWellFormed(rawjson.Root) && s.matches(p, rawjson.Root)
	if !isValid || s.hasGivenUp() {
		return false
	}
	return b.Spend(visits - s.budget.Visits)
}

func (s *scanner) release() {
	s.Release()
	s.hashes = s.hashes[:0]
	if cap(s.hashes) > maxTokens {
		s.hashes = nil
	}
	scanners.Put(s)
}

// spend takes visits from the budget, and reports whether the scanner may go on.
func (s *scanner) spend(visits int) bool { return s.budget.Spend(visits) }

// giveUp leaves the record to the library. It returns false, for a rule to return.
func (s *scanner) giveUp() bool {
	s.budget.Visits = -1
	return false
}

func (s *scanner) hasGivenUp() bool { return s.budget.Visits < 0 }

// matches reports whether a value matches a subschema.
func (s *scanner) matches(p *plan, value rawjson.Token) bool {
	r := p[s.classOf(value)]
	return s.spend(1) && (r == always || r.holds(s, value))
}

// satisfies is r.holds, for the price of a visit.
func (s *scanner) satisfies(r rule, value rawjson.Token) bool {
	return s.spend(1) && r.holds(s, value)
}

var classOfKind = [...]class{
	rawjson.Null: classNull, rawjson.False: classBoolean, rawjson.True: classBoolean, rawjson.Integer: classInteger,
	rawjson.String: classString, rawjson.EscapedString: classString, rawjson.Array: classArray, rawjson.Object: classObject,
}

func (s *scanner) classOf(value rawjson.Token) class {
	kind := s.Kind(value)
	if kind != rawjson.Decimal && kind != rawjson.Scientific {
		return classOfKind[kind]
	}

	// 1.0 and 1.5e1 are integers too.
	number := s.Bytes(value)
	s.spend(len(number) / 32)
	if kind == rawjson.Scientific {
		return classOfKey(normalNumber(string(number)))
	}
	if bytes.HasSuffix(bytes.TrimRight(number, "0"), []byte(".")) {
		return classInteger
	}
	return classFraction
}

// first is First, and counts the work of scanning a large container again.
func (s *scanner) first(container rawjson.Token) rawjson.Token {
	if s.IsLarge(container) && !s.spend(len(s.Bytes(container))/64) {
		return rawjson.None
	}
	return s.First(container)
}

// text is Text, and counts the work of reading a long one.
func (s *scanner) text(value rawjson.Token) []byte {
	text := s.Text(value)
	s.spend(len(text) / 256)
	return text
}

// member returns the value of an object's member, or None.
func (s *scanner) member(object rawjson.Token, wanted string) rawjson.Token {
	passed := 0
	name := s.first(object)
	for name != rawjson.None && string(s.text(name)) != wanted {
		name = s.Next(name)
		passed++
	}
	s.spend(passed / 8)

	if name == rawjson.None {
		return rawjson.None
	}
	return s.ValueOf(name)
}

// numberKey returns the valueKey of a number.
func (s *scanner) numberKey(value rawjson.Token) []byte {
	const maxInFull = 20 // normalNumber writes any integer of this length as it is

	number := s.Bytes(value)
	if s.Kind(value) == rawjson.Integer && len(number) <= maxInFull && string(number) != "-0" {
		return number
	}

	s.spend(len(number) / 32)
	return []byte(normalNumber(string(number)))
}

// finds reports whether a text has a match of a pattern.
func (s *scanner) finds(re js.Regexp, text []byte) bool {
	p := re.(*pattern)
	if p.fault != nil || s.hasGivenUp() {
		return s.giveUp()
	}

	limit := min(s.budget.Visits, maxRecordVisits)
	matched, visits := p.match(text, limit)
	if visits > limit {
		return s.giveUp()
	}
	return s.spend(visits) && matched
}

// isWellFormed reports whether a value is certainly within what core.ParseJSON demands beyond the
// syntax: no object repeats a name, and no number is too long.
func (s *scanner) isWellFormed(value rawjson.Token) bool {
	switch s.Kind(value) {
	case rawjson.Integer, rawjson.Decimal:
		return len(s.Bytes(value)) <= core.MaxDigits
	case rawjson.Scientific:
		return core.ScanJSON(s.Bytes(value), 0, 0) == nil

	case rawjson.Array:
		for item := s.first(value); item != rawjson.None; item = s.Next(item) {
			if !s.isWellFormed(item) {
				return false
			}
		}

	case rawjson.Object:
		start := len(s.hashes)
		for name := s.first(value); name != rawjson.None; name = s.Next(name) {
			s.hashes = append(s.hashes, maphash.Bytes(hashSeed, s.Text(name)))
			if !s.isWellFormed(s.ValueOf(name)) {
				return false
			}
		}
		return s.popDistinct(start)
	}
	return true
}

var hashSeed = maphash.MakeSeed()

// hash returns the same number for equal values, such as 1 and 1.0, or objects with their members in another order.
func (s *scanner) hash(value rawjson.Token) uint64 {
	s.spend(1)

	c := s.classOf(value)
	hash := uint64(c) // tells "1" from 1, and [] from {}
	switch c {
	case classString:
		hash += maphash.Bytes(hashSeed, s.text(value))
	case classInteger:
		hash += maphash.Bytes(hashSeed, s.numberKey(value))
	case classFraction:
		hash += maphash.Comparable(hashSeed, roundedNumber(s.Bytes(value), s.Kind(value)))

	case classArray:
		for item := s.first(value); item != rawjson.None; item = s.Next(item) {
			hash = hashPair(hash, s.hash(item))
		}
	case classObject:
		for name := s.first(value); name != rawjson.None; name = s.Next(name) {
			hash += hashPair(maphash.Bytes(hashSeed, s.text(name)), s.hash(s.ValueOf(name)))
		}

	default:
		hash += maphash.Bytes(hashSeed, s.Bytes(value))
	}
	return hash
}

// hashPair combines two hashes, in a way that depends on their order. It may be this simple because they
// are seeded, and because a collision only leaves the record to the library.
func hashPair(a, b uint64) uint64 {
	high, low := bits.Mul64(a^0x9e3779b97f4a7c15, b^0xc2b2ae3d27d4eb4f)
	return high ^ low
}

// popDistinct removes the hashes from an index on, and reports whether no two of them were equal.
func (s *scanner) popDistinct(start int) bool {
	const maxUnsorted = 32 // up to here it is quicker to compare each with each

	hashes := s.hashes[start:]
	s.hashes = s.hashes[:start]

	if len(hashes) > maxUnsorted {
		slices.Sort(hashes)
		return len(slices.Compact(hashes)) == len(hashes)
	}
	for i, hash := range hashes {
		if slices.Contains(hashes[:i], hash) {
			return false
		}
	}
	return true
}
