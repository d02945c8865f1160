package connector

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
)

const (
	hidden = "[hidden]"
	// minHiddenLength keeps short words, such as "Bearer" and "/hooks", from being cut out of every message.
	minHiddenLength = 8
)

// sensitive matches what is a URL or a secret by its looks, with or without quotes around it.
var sensitive = sync.OnceValue(func() *regexp.Regexp {
	const rest = `[^\s"]*[^\s":;,]`
	return regexp.MustCompile(`(?i)[a-z][a-z0-9+.-]*://` + rest + `|whsec_[a-z0-9+/=_-]{8,}|\b(?:bearer|basic) [a-z0-9+/=_.~-]{16,}`)
})

// Redactor takes secrets and URLs out of texts. Every log line, report, problem and error of a connector
// passes through one. The zero value hides what it can tell by its looks.
type Redactor struct {
	mu    sync.RWMutex
	known []string // longest first, so that a whole is replaced before its parts
}

// Hide adds a secret and each of its words. A secret that has been replaced stays hidden.
func (r *Redactor) Hide(secret string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, text := range append(strings.Fields(secret), secret) {
		for _, form := range []string{text, strings.TrimPrefix(text, "whsec_")} {
			if len(form) >= minHiddenLength && !slices.Contains(r.known, form) {
				r.known = append(r.known, form)
			}
		}
	}
	slices.SortStableFunc(r.known, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
}

// hideURL adds a URL, and the parts of it in which services put their tokens.
func (r *Redactor) hideURL(text string) {
	r.Hide(text)

	parsed, err := url.Parse(text)
	if err != nil {
		return
	}

	password, _ := parsed.User.Password()
	for _, part := range []string{parsed.User.String(), password, parsed.Path, parsed.EscapedPath(), parsed.RawQuery} {
		r.Hide(part)
	}
}

// Text returns a text without secrets and URLs.
func (r *Redactor) Text(text string) string {
	r.mu.RLock()
	defer r.mu.RUnlock()

	text = sensitive().ReplaceAllLiteralString(text, hidden)
	for _, secret := range r.known {
		text = strings.ReplaceAll(text, secret, hidden)
	}
	return text
}

// Error returns an error whose text is redacted, and that [errors.Is] and [errors.As] see through.
func (r *Redactor) Error(err error) error {
	if err == nil {
		return nil
	}
	return &redactedError{text: r.Text(err.Error()), cause: err}
}

type redactedError struct {
	text  string
	cause error
}

func (e *redactedError) Error() string { return e.text }

// Unwrap returns the error as it was.
func (e *redactedError) Unwrap() error { return e.cause }

// redactingHandler redacts the message and the values of each log line.
type redactingHandler struct {
	next     slog.Handler
	redactor *Redactor
}

// Enabled implements [slog.Handler].
func (h redactingHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// Handle implements [slog.Handler].
func (h redactingHandler) Handle(ctx context.Context, line slog.Record) error {
	redacted := slog.NewRecord(line.Time, line.Level, h.redactor.Text(line.Message), line.PC)
	for attr := range line.Attrs {
		redacted.AddAttrs(h.redact(attr))
	}
	return h.next.Handle(ctx, redacted)
}

// WithAttrs implements [slog.Handler].
func (h redactingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return redactingHandler{h.next.WithAttrs(h.redactAll(attrs)), h.redactor}
}

// WithGroup implements [slog.Handler].
func (h redactingHandler) WithGroup(name string) slog.Handler {
	return redactingHandler{h.next.WithGroup(name), h.redactor}
}

func (h redactingHandler) redactAll(attrs []slog.Attr) []slog.Attr {
	redacted := make([]slog.Attr, len(attrs))
	for i, attr := range attrs {
		redacted[i] = h.redact(attr)
	}
	return redacted
}

func (h redactingHandler) redact(attr slog.Attr) slog.Attr {
	value := attr.Value.Resolve()
	switch value.Kind() {
	case slog.KindGroup:
		return slog.GroupAttrs(attr.Key, h.redactAll(value.Group())...)
	case slog.KindString, slog.KindAny:
		if raw, isBytes := value.Any().([]byte); isBytes {
			return slog.String(attr.Key, h.redactor.Text(string(raw)))
		}
		return slog.String(attr.Key, h.redactor.Text(fmt.Sprint(value.Any())))
	}
	return slog.Attr{Key: attr.Key, Value: value}
}
