package pgdb

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/jackc/pgx/v5"
)

// maxNameBytes is where PostgreSQL cuts an identifier.
const maxNameBytes = 63

// Name is that of a table, as the catalog has it.
type Name struct {
	Schema string `json:"schema"`
	Table  string `json:"table"`
}

// ParseName reads SCHEMA.TABLE as SQL does: capitals count only within double quotes. The default schema
// is public.
func ParseName(text string) (Name, error) {
	if strings.ContainsFunc(text, unicode.IsControl) {
		return Name{}, errors.New("has a control character")
	}

	var parts []string
	for _, written := range splitAtDots(text) {
		part, err := parseIdentifier(strings.TrimSpace(written))
		if err != nil {
			return Name{}, err
		}
		if part == "" || len(part) > maxNameBytes {
			return Name{}, fmt.Errorf("must be SCHEMA.TABLE, with 1 to %d bytes in each", maxNameBytes)
		}
		parts = append(parts, part)
	}

	switch len(parts) {
	case 1:
		return Name{Schema: "public", Table: parts[0]}, nil
	case 2:
		return Name{Schema: parts[0], Table: parts[1]}, nil
	}
	return Name{}, errors.New("must be SCHEMA.TABLE; put a part that has a dot in double quotes")
}

// splitAtDots splits a text at the dots that are not within double quotes.
func splitAtDots(text string) (parts []string) {
	start := 0
	isQuoted := false
	for i, char := range text {
		switch {
		case char == '"':
			isQuoted = !isQuoted
		case char == '.' && !isQuoted:
			parts = append(parts, text[start:i])
			start = i + 1
		}
	}
	return append(parts, text[start:])
}

func parseIdentifier(written string) (string, error) {
	if strings.Contains(written, `"`) {
		inner := strings.TrimSuffix(strings.TrimPrefix(written, `"`), `"`)
		name := strings.ReplaceAll(inner, `""`, `"`)
		if Quote(name) != written {
			return "", errors.New(`has a stray quote; write it as in SQL, such as public."Orders"`)
		}
		return name, nil
	}

	if strings.ContainsAny(written, "*%,") {
		return "", errors.New("looks like a pattern or a list; name each table, as in [public.orders, public.customers]")
	}
	return strings.Map(lowerASCII, written), nil
}

func lowerASCII(char rune) rune {
	if char > unicode.MaxASCII {
		return char
	}
	return unicode.ToLower(char)
}

// String returns the name for people, in a form that [ParseName] reads.
func (n Name) String() string { return quoteIfNeeded(n.Schema) + "." + quoteIfNeeded(n.Table) }

// SQL returns the name for a statement.
func (n Name) SQL() string { return Quote(n.Schema) + "." + Quote(n.Table) }

// Quote returns an identifier for a statement.
func Quote(identifier string) string { return pgx.Identifier{identifier}.Sanitize() }

func quoteIfNeeded(identifier string) string {
	if strings.Trim(identifier, "abcdefghijklmnopqrstuvwxyz0123456789_") == "" {
		return identifier
	}
	return Quote(identifier)
}

// ParseColumn reads SCHEMA.TABLE.COLUMN as [ParseName] reads a table.
func ParseColumn(text string) (table Name, column string, err error) {
	parts := splitAtDots(text)
	last := len(parts) - 1
	if last == 0 || strings.ContainsAny(text, "*%,") && !strings.Contains(text, `"`) {
		return Name{}, "", errors.New("must be one SCHEMA.TABLE.COLUMN, without patterns")
	}

	table, err = ParseName(strings.Join(parts[:last], "."))
	if err != nil {
		return Name{}, "", fmt.Errorf("has a table that %w", err)
	}

	column, err = parseIdentifier(strings.TrimSpace(parts[last]))
	return table, column, err
}
