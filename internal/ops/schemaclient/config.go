package schemaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// ReadConfig returns a subject's config as the registry shows it, and the part of it that is set on the
// subject itself. Both are empty for a subject that has no setting.
func (c Client) ReadConfig(ctx context.Context, subject string) (shown schemas.Config, own schemas.Settings, err error) {
	shown, err = Get[schemas.Config](ctx, c, Path("config", subject))
	if err != nil && !schemas.Has(err, schemas.SubjectNotFound, schemas.NoSubjectConfig) {
		return shown, nil, err
	}
	if shown.Policy == "" && shown.Normalize == nil {
		// The level is the only setting that the subject can have.
		return shown, shown.Supported(), nil
	}

	// Once a subject has any setting, our registry fills its config up with the global ones, and only a
	// dump tells them apart.
	dump, err := Get[schemas.Dump](ctx, c, schemas.DumpPath+"?brief=true&subjectPrefix="+url.QueryEscape(subject))
	if LacksRoute(err) {
		return shown, shown.Supported(), nil
	}
	if err != nil {
		return shown, nil, err
	}
	return shown, configOf(dump.Settings[subject]).Supported(), nil
}

// configOf returns the request that sets those of some settings that belong to /config.
func configOf(settings schemas.Settings) schemas.Config {
	config := schemas.Config{Compatibility: settings[schemas.Compatibility], Policy: settings[schemas.Policy]}
	if text := settings[schemas.Normalize]; text != "" {
		config.Normalize = new(text == "true")
	}
	return config
}

// ChangeConfig changes some of a subject's own settings, or of the registry's if that is empty, and keeps
// the others. An empty value removes its key. If the change fails halfway, the error says what now holds.
//
// The end of ctx does not stop a change that has begun, so each of the client's requests needs a timeout.
func (c Client) ChangeConfig(ctx context.Context, subject string, changes schemas.Settings) error {
	asksForRemoval := slices.Contains(slices.Collect(maps.Values(changes)), "")
	if !asksForRemoval {
		return c.addSettings(ctx, subject, changes)
	}

	_, former, err := c.ReadConfig(ctx, subject)
	if err != nil {
		return err
	}

	wanted := former.With(changes)
	for key := range former {
		if wanted[key] == "" {
			return c.replaceSettings(context.WithoutCancel(ctx), subject, former, wanted)
		}
	}
	return c.addSettings(ctx, subject, wanted)
}

// addSettings sets some settings in one request, and leaves the others.
func (c Client) addSettings(ctx context.Context, subject string, settings schemas.Settings) error {
	if len(settings) == 0 {
		return nil
	}
	return c.Configure(ctx, subject, configOf(settings))
}

// replaceSettings removes all settings and sets the wanted ones, since a registry removes none alone. After a
// failure it sets the former ones again.
func (c Client) replaceSettings(ctx context.Context, subject string, former, wanted schemas.Settings) error {
	// A request that has got no response may have been carried out.
	failure := c.SetLevel(ctx, subject, InheritLevel)
	if isRefusal(failure) {
		return failure
	}
	if failure != nil {
		restoreErr := c.addSettings(ctx, subject, former)
		return failedChange(failure, restoreErr, former)
	}

	failure = c.addSettings(ctx, subject, wanted)
	if failure == nil {
		return nil
	}

	removalErr := c.SetLevel(ctx, subject, InheritLevel)
	restoreErr := c.addSettings(ctx, subject, former)
	return failedChange(failure, cmp.Or(removalErr, restoreErr), former)
}

// failedChange adds to the error of a change whether the former settings hold again.
func failedChange(failure, restoreErr error, former schemas.Settings) error {
	if restoreErr == nil {
		return fmt.Errorf("the change has failed, and the former settings were set again: %w", failure)
	}
	return fmt.Errorf("the change may be half done, so check the settings, which were %s: %w", listSettings(former), failure)
}

// isRefusal reports whether the registry has answered that it will not make a change.
func isRefusal(err error) bool {
	return errors.As(err, new(*schemas.Error)) && !kerr.IsRetriable(err)
}

// listSettings returns a text such as "compatibility=FULL, normalize=true".
func listSettings(settings schemas.Settings) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		pairs = append(pairs, key+"="+settings[key])
	}
	return strings.Join(pairs, ", ")
}
