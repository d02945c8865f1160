package schemaclient

import (
	"context"
	"net/http"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// These values take a subject's own setting away, so that it follows the registry's.
const (
	InheritLevel = ""
	InheritMode  = ""
)

// Configure sets what a config has on a subject, or on the registry if that is empty.
func (c Client) Configure(ctx context.Context, subject string, config schemas.Config) error {
	_, err := Call[any](ctx, c, http.MethodPut, Path("config", subject), config)
	return err
}

// SetLevel sets a subject's compatibility. [InheritLevel] also removes the rest of its config.
func (c Client) SetLevel(ctx context.Context, subject, level string) error {
	if level == InheritLevel {
		return c.removeSettings(ctx, Path("config", subject))
	}
	return c.Configure(ctx, subject, schemas.Config{Compatibility: level})
}

// SetMode sets a subject's mode, also if it has versions.
func (c Client) SetMode(ctx context.Context, subject, mode string) error {
	if mode == InheritMode {
		return c.removeSettings(ctx, Path("mode", subject))
	}

	_, err := Call[any](ctx, c, http.MethodPut, Path("mode", subject)+"?force=true", schemas.Config{Mode: mode})
	return err
}

func (c Client) removeSettings(ctx context.Context, path string) error {
	_, err := Call[any](ctx, c, http.MethodDelete, path, nil)
	if schemas.Has(err, schemas.SubjectNotFound, schemas.NoSubjectConfig, schemas.NoSubjectMode) {
		// There was nothing to remove.
		return nil
	}
	return err
}
