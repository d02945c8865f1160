package restproxy

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/http/web"
)

// textBody returns the body without the white space around it.
func textBody(c *web.Call) ([]byte, error) {
	body, err := c.Body()
	if !utf8.Valid(body) || bytes.IndexByte(body, 0) >= 0 {
		return nil, web.Invalid("the body is not UTF-8")
	}
	return bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff"))), err
}

// jsonBody returns a body that is empty or one valid JSON value.
func jsonBody(c *web.Call) ([]byte, error) {
	body, err := textBody(c)
	if len(body) == 0 {
		return nil, err
	}
	return body, checkJSON(body)
}

func checkJSON(text []byte) error {
	if json.Valid(text) {
		return nil
	}
	return web.Invalid("not JSON: %v", json.Unmarshal(text, new(struct{})))
}

// reader takes a valid JSON value that is not null. As in the original, a number may be in quotes, and
// a number or a boolean may stand for a string.
type reader func(value []byte) error

// fields has the reader of each member of an object, by its name in lower case.
type fields map[string]reader

// read takes null for a missing member. It rejects an unknown one, so that a misspelt "value" writes no null.
func (f fields) read(object []byte) error {
	if len(object) == 0 || string(object) == "null" {
		return nil
	} else if object[0] != '{' {
		return isNot(object, "an object")
	}
	for quoted, value := range rawjson.Members(object) {
		name := strings.ToLower(string(rawjson.Text(quoted)))
		if f[name] == nil {
			return unprocessable("the field %.60s is unknown, want %s", quoted, strings.Join(slices.Sorted(maps.Keys(f)), ", "))
		} else if string(value) == "null" {
			continue
		}
		if err := f[name](value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func isNot(value []byte, what string) error { return unprocessable("%.40s is not %s", value, what) }

func ignore([]byte) error { return nil }

func raw(to *[]byte) reader {
	return func(value []byte) error {
		*to = value
		return nil
	}
}

// list leaves an empty slice, not nil, for an empty array.
func list[T any](to *[]T, read func([]byte) (T, error)) reader {
	return func(array []byte) error {
		if array[0] != '[' {
			return isNot(array, "an array")
		}
		*to = make([]T, 0, rawjson.Len(array))
		for value := range rawjson.Elements(array) {
			element, err := read(value)
			if *to = append(*to, element); err != nil {
				return fmt.Errorf("entry %d: %w", len(*to), err)
			}
		}
		return nil
	}
}

func text(to *string) reader {
	return func(value []byte) (err error) {
		*to, err = textOf(value)
		return err
	}
}

func textOf(value []byte) (string, error) {
	if value[0] == '{' || value[0] == '[' || value[0] == 'n' {
		return "", isNot(value, "a string")
	} else if err := rawjson.CheckStrings(value); err != nil {
		return "", unprocessable("%v", err)
	}
	return string(rawjson.Text(value)), nil
}

// whole takes an empty string for null. Unlike the original, it cuts off no fraction.
func whole[T int32 | int64](to *T) reader {
	return func(value []byte) error {
		digits := strings.TrimSpace(string(rawjson.Text(value)))
		if digits == "" {
			return nil
		}
		n, err := strconv.ParseInt(digits, 10, 64)
		if f, bad := strconv.ParseFloat(digits, 64); bad == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
			n, err = int64(f), nil
		}
		if *to = T(n); err != nil || int64(*to) != n {
			return isNot(value, "a whole number, or is too large")
		}
		return nil
	}
}

// timestamp takes what the HTTP API takes, and seconds since 1970 as the original does.
func timestamp(to *time.Time) reader {
	return func(value []byte) (err error) {
		given := strings.TrimSpace(string(rawjson.Text(value)))
		if given == "" {
			return nil
		} else if n, bad := strconv.ParseFloat(given, 64); bad == nil && rules.LooksLikeSeconds(int64(n)) {
			given = strconv.FormatInt(int64(math.Round(n*1e6))/1e3, 10)
		}
		if *to, err = rules.ParseTimestamp(given); err != nil {
			return unprocessable("%v", err)
		}
		return nil
	}
}

// base64Of takes any padding, or none.
func base64Of(value []byte) ([]byte, error) {
	data, err := base64.RawStdEncoding.AppendDecode([]byte{}, bytes.TrimRight(rawjson.Text(value), "=\r\n"))
	if value[0] != '"' || err != nil {
		return nil, isNot(value, "a string in base64")
	}
	return data, nil
}
