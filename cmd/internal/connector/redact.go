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
	// keptValues is how many values of a secret stay hidden. A request may still be under way with an earlier
	// one, but a token that is renewed every few minutes must not fill the memory.
	keptValues = 4
)

// sensitive matches what is a URL or a secret by its looks, with or without quotes around it.
var sensitive = sync.OnceValue(func() *regexp.Regexp {
	const rest = `[^\s"]*[^\s":;,]`
	return regexp.MustCompile(`(?i)[a-z][a-z0-9+.-]*://` + rest + `|whsec_[a-z0-9+/=_-]{8,}|\b(?:bearer|basic) [a-z0-9+/=_.~-]{16,}`)
})

// Redactor takes secrets and URLs out of texts. Every log line, report, problem and error of a connector
// passes through one. The zero value hides what it can tell by its looks.
type Redactor struct {
	mu     sync.RWMutex
	values map[string][]string // the last ones of each secret by its name, oldest first
	known  []string            // their forms, longest first, so that a whole is replaced before its parts
}

// hide adds the present value of a secret. Its last few values stay hidden too.
func (r *Redactor) hide(name, value string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	values := r.values[name]
	if len(values) > 0 && values[len(values)-1] == value {
		return
	}

	values = append(values, value)
	if len(values) > keptValues {
		values = slices.Delete(values, 0, 1)
	}

	if r.values == nil {
		r.values = map[string][]string{}
	}
	r.values[name] = values
	r.known = formsOf(r.values)
}

// formsOf returns the texts by which secrets could show: each as a whole and by its words, longest first.
func formsOf(secrets map[string][]string) (forms []string) {
	for _, values := range secrets {
		for _, value := range values {
			for _, text := range append(strings.Fields(value), value) {
				forms = append(forms, text, strings.TrimPrefix(text, "whsec_"))
			}
		}
	}

	forms = slices.DeleteFunc(forms, func(form string) bool { return len(form) < minHiddenLength })
	slices.SortFunc(forms, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a, b)) })
	return slices.Compact(forms)
}

// hideURL adds a URL, and the parts of it that may be secret.
func (r *Redactor) hideURL(text string) {
	for _, part := range append(secretParts(text), text) {
		// These never change, so each is its own name.
		r.hide(part, part)
	}
}

// secretParts returns the parts of a URL in which services put their passwords and tokens.
func secretParts(text string) []string {
	parsed, err := url.Parse(text)
	if err != nil {
		return nil
	}
	password, _ := parsed.User.Password()

	if parsed.Scheme == "postgres" || parsed.Scheme == "postgresql" {
		// The user, the database and the other settings are ordinary words, which advice has to name.
		query := parsed.Query()
		return slices.Concat([]string{password}, query["password"], query["sslpassword"])
	}
	return []string{parsed.User.String(), password, parsed.Path, parsed.EscapedPath(), parsed.RawQuery}
}

// Text returns a text without secrets and URLs.
func (r *Redactor) Text(text string) string {
	r.mu.RLock()
	defer r.mu.RUnlock()

	text = sensitive().ReplaceAllStringFunc(text, hideUnlessBucket)
	for _, secret := range r.known {
		text = strings.ReplaceAll(text, secret, hidden)
	}
	return text
}

// storeLocation matches the URL of a bucket or container in a form that has no place for a key.
var storeLocation = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(?:s3|gs|azure)://|abfss://[a-z0-9-]+@)[^:@?&#]*$`)
})

// hideUnlessBucket replaces a sensitive text, but for a store's location.
func hideUnlessBucket(text string) string {
	if storeLocation().MatchString(text) {
		return text
	}
	return hidden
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
