// Package printable keeps text that other programs chose from acting on a terminal, and writes
// sizes for people.
package printable

import (
	"github.com/millrace/millrace/internal/recordtext"
)

// Escape makes text safe to print within one line.
func Escape(text string) string { return EscapeExcept(text, "") }

// EscapeExcept is Escape that leaves the characters in keep as they are.
func EscapeExcept(text, keep string) string { return recordtext.EscapeExcept(text, keep) }
