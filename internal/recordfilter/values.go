package recordfilter

import (
	"bytes"
	"encoding/json"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/parser/lexer"

	"github.com/millrace/millrace/internal/rawjson"
)

// bigInteger is the digits of an integer that does not fit an int, such as an unsigned 64-bit ID.
// As a float it would equal its neighbors. It can be compared, but not calculated with.
type bigInteger string

// text is the bytes as a string, or nil for null.
func text(b []byte) any {
	if b == nil {
		return nil
	}
	return string(b)
}

// fromJSON takes the place of the language's function, which rounds large integers.
func fromJSON(args ...any) (any, error) {
	document := []byte(args[0].(string))
	if err := json.Unmarshal(document, new(json.RawMessage)); err != nil {
		return nil, err
	}

	d := newDecoder()
	if !d.read(document) {
		// It is not UTF-8, so it is text, as a record's value would be.
		return args[0], nil
	}
	return d.whole(rawjson.Root), nil
}

// number is an int, a bigInteger or a float64.
func number(digits []byte) any {
	if bytes.ContainsAny(digits, ".eE") {
		f, _ := strconv.ParseFloat(string(digits), 64) // beyond its range it is infinite, which orders rightly
		return f
	}
	if n, err := strconv.Atoi(string(digits)); err == nil {
		return n
	}
	return bigInteger(digits)
}

// hideBigIntegers replaces each literal that the parser would reject as too large by a float of the
// same length, so that places stay, and returns the literals by their place.
func hideBigIntegers(source string) (string, map[int]bigInteger) {
	tokens, _ := lexer.Lex(file.NewSource(source)) // the compiler reports the error
	runes, literals := []rune(source), map[int]bigInteger{}
	for _, token := range tokens {
		if token.Kind != lexer.Number || strings.Trim(token.Value, "0123456789_") != "" {
			continue
		}
		digits := strings.TrimLeft(strings.ReplaceAll(token.Value, "_", ""), "0")
		if literal, ok := number([]byte(digits)).(bigInteger); ok && digits != "" {
			literals[token.From] = literal
			copy(runes[token.From:], []rune("1."+strings.Repeat("0", len(token.Value)-2)))
		}
	}
	return string(runes), literals
}

// compareBig compares two numbers if one of them is a bigInteger.
func compareBig(a, b any) (sign int, ok bool) {
	_, bigA := a.(bigInteger)
	_, bigB := b.(bigInteger)
	if !bigA && !bigB {
		return 0, false
	}
	return exact(a).Cmp(exact(b)), true
}

func exact(n any) *big.Float {
	switch v := n.(type) {
	case bigInteger:
		// No literal has more digits than this, and parsing takes quadratic time.
		if len(v) > maxLength {
			return new(big.Float).SetInf(v[0] == '-')
		}
		whole, _ := new(big.Int).SetString(string(v), 10)
		return new(big.Float).SetInt(whole)
	case float64:
		return big.NewFloat(v)
	}
	return new(big.Float).SetInt64(reflect.ValueOf(n).Int())
}

// kind names the type of a value for a message.
func kind(value any) string {
	switch value.(type) {
	case nil:
		return "null"
	case string:
		return "text"
	case bool:
		return "a boolean"
	case time.Time:
		return "a time"
	case time.Duration:
		return "a duration"
	case bigInteger:
		return "a number"
	}
	switch v := reflect.ValueOf(value); {
	case v.CanInt(), v.CanUint(), v.CanFloat():
		return "a number"
	case v.Kind() == reflect.Slice:
		return "an array"
	}
	return "an object"
}
