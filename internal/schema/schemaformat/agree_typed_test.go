package schemaformat

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

// typedValue is a value that a typed reader has read.
type typedValue struct {
	record *typed.Record
	typ    *typed.Type
	at     typed.Index
}

func (v typedValue) get() *typed.Value { return &v.record.Values[v.at] }

func (v typedValue) isUnfit() bool { return !v.get().IsSet && !v.get().IsAbsent() }

// entries returns the fields of each entry of a struct, a list or a map.
func (v typedValue) entries() (all [][]typedValue) {
	for entry := v.get().First; entry != typed.NoEntry; entry = v.record.Values[entry].Next {
		var fields []typedValue
		for i, field := range v.typ.Fields {
			fields = append(fields, typedValue{v.record, field.Type, entry + typed.Index(i)})
		}
		all = append(all, fields)
	}
	return all
}

func (v typedValue) decimal() *big.Rat {
	data := v.get().Bytes
	unscaled := big.NewInt(int64(int8(data[0])))
	for _, b := range data[1:] {
		unscaled.Lsh(unscaled, 8)
		unscaled.Add(unscaled, big.NewInt(int64(b)))
	}
	return exactNumber(fmt.Sprintf("%de-%d", unscaled, v.typ.Scale))
}

// exactNumber returns nil for a text that is no number.
func exactNumber(text string) *big.Rat {
	number, _ := new(big.Rat).SetString(text)
	return number
}

func equalJSON(a, b any) bool { return reflect.DeepEqual(a, b) }

func equalFloats(a, b float64) bool { return core.FloatBits(a) == core.FloatBits(b) }

// isShownAs reports whether the value is the one in a decoded record of Avro or JSON. Unfit values pass.
func (v typedValue) isShownAs(t *testing.T, shown any) bool {
	if !v.get().IsSet {
		return shown == nil || v.isUnfit()
	}

	object, _ := shown.(map[string]any)
	switch v.typ.Kind {
	case typed.JSON:
		return equalJSON(libraryJSON(t, v.get().Bytes), shown)
	case typed.Struct:
		return slices.EqualFunc(v.entries()[0], v.typ.Fields, func(member typedValue, f typed.Field) bool {
			return member.isShownAs(t, object[f.Name])
		})
	case typed.List:
		items, _ := shown.([]any)
		return slices.EqualFunc(v.entries(), items, func(entry []typedValue, item any) bool { return entry[0].isShownAs(t, item) })
	case typed.Map:
		differs := func(entry []typedValue) bool {
			member, found := object[core.EscapeText(string(entry[0].get().Bytes))]
			return !found || !entry[1].isShownAs(t, member)
		}
		return len(v.entries()) == len(object) && !slices.ContainsFunc(v.entries(), differs)
	}
	return v.isScalar(shown)
}

func (v typedValue) isScalar(shown any) bool {
	got := v.get()
	text := fmt.Sprint(shown)

	switch v.typ.Kind {
	case typed.Boolean:
		return shown == (got.Number == 1)
	case typed.String:
		return text == string(got.Bytes) || text == core.EscapeText(string(got.Bytes))
	case typed.Binary:
		return slices.EqualFunc([]rune(text), got.Bytes, func(r rune, b byte) bool { return r == rune(b) })
	case typed.Decimal:
		return exactNumber(text).Cmp(v.decimal()) == 0
	case typed.Float:
		want, _ := strconv.ParseFloat(text, 32)
		return equalFloats(want, got.Float())
	case typed.Double:
		want, _ := strconv.ParseFloat(text, 64)
		return equalFloats(want, got.Float())
	}

	if _, isNumber := shown.(json.Number); isNumber {
		return exactNumber(text).Cmp(big.NewRat(got.Number, 1)) == 0
	}
	return v.isTime(text)
}

// isTime compares a count of days, microseconds or nanoseconds with its text.
func (v typedValue) isTime(text string) bool {
	count := v.get().Number
	switch v.typ.Kind {
	case typed.Date:
		return text == time.Unix(count*24*60*60, 0).UTC().Format(time.DateOnly)
	case typed.LocalTimestamp:
		return text == time.UnixMicro(count).UTC().Format("2006-01-02T15:04:05.999999")
	case typed.Timestamp:
		// The reader of JSON also takes spellings that package time does not.
		want, err := time.Parse(time.RFC3339, text)
		return err != nil || want.UnixMicro() == count
	}

	timeOfDay := time.UnixMicro(count).UTC().Format("15:04:05.999999")
	return text == timeOfDay || text == time.Unix(0, count).UTC().Format(time.RFC3339Nano)
}

func TestTypedNumbersAgreeWithBigNumbers(t *testing.T) {
	for seed := range seeds(3000) {
		checkTypedNumber(t, randomNumber(seeded(seed)))
	}
}

// checkTypedNumber requires that a JSON number is read exactly if its column can hold it, and is unfit otherwise.
func checkTypedNumber(t *testing.T, text string) {
	number := exactNumber(text)
	asDouble, _ := number.Float64()
	fits := map[*typed.Type]bool{
		{Kind: typed.Long}:   number.IsInt() && number.Num().IsInt64(),
		{Kind: typed.Double}: !math.IsInf(asDouble, 0),
	}

	cents := new(big.Rat).Mul(number, big.NewRat(100, 1))
	digits := len(cents.Abs(cents).Num().String())
	for _, precision := range []int{4, typed.MaxPrecision} {
		fits[&typed.Type{Kind: typed.Decimal, Precision: precision, Scale: 2}] = cents.IsInt() && digits <= precision
	}

	for typ, want := range fits {
		got := typedValue{record: &typed.Record{}, typ: typ}
		_, err := typed.NewJSONReader(typ).Read([]byte(text), got.record)
		if err != nil || got.get().IsSet != want || !got.isShownAs(t, json.Number(text)) {
			t.Fatalf("%s as %+v is %+v, %v; want it to fit: %t", text, typ, got.get(), err, want)
		}
	}
}
