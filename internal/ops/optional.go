package ops

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

type optionalKey struct{}

// Optional returns a context for questions that the caller can do without. A broker denies them as any
// other, but does not record that, so that "acl suggest" advises no right that nobody needs. Kafka
// records them all the same.
func Optional(ctx context.Context) context.Context {
	return context.WithValue(ctx, optionalKey{}, true)
}

// IsOptional reports whether ctx comes from [Optional].
func IsOptional(ctx context.Context) bool { return ctx.Value(optionalKey{}) != nil }

// MarkOptional sets [tags.Optional] in the fields of a request, if ctx comes from [Optional].
func MarkOptional(ctx context.Context, fields *kmsg.Tags) {
	if IsOptional(ctx) {
		fields.Set(tags.Optional, nil)
	}
}
