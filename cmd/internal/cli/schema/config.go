package schema

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// inherit as the value of a flag removes the setting.
const inherit = "default"

func (s commands) configCmd() *cobra.Command {
	var asked schemas.Config
	c := &cobra.Command{
		Use:   "config [SUBJECT] [--compatibility LEVEL] [--policy P] [--mode MODE]",
		Short: "Show or set compatibility and mode",
		Long: `Show or set the settings of a subject, or without one those of the whole registry.

With BACKWARD a new version must read the records of the last one, with FORWARD the last must
read those of the new, and FULL is both. With _TRANSITIVE that holds for all versions. The policy
LENIENT lets a JSON Schema add and drop optional properties, and close an object.

--compatibility default removes level and policy, and --mode default the mode.`,
		Example:           "  millrace schema config orders-value --compatibility FULL_TRANSITIVE\n  millrace schema config --mode READONLY",
		Args:              subjectFirst(app.AtMostOne("subject")),
		ValidArgsFunction: app.ByPosition(s.completeSubjects),
	}
	add := func(to *string, name, key string) {
		c.Flags().StringVar(to, name, "", strings.Join(schemas.Choices[key], ", "))
		s.app.CompleteFlag(c, name, app.OneOf(schemas.Choices[key]...))
	}
	add(&asked.Compatibility, "compatibility", schemas.Compatibility)
	add(&asked.Policy, "policy", schemas.Policy)
	add(&asked.Mode, "mode", schemas.Mode)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		steps, err := configSteps(asked)
		if err != nil {
			return app.Usagef("%v", err)
		}

		subject := strings.Join(args, "")
		return s.withSubject(cmd, subject, func(ctx context.Context, registry schemaclient.Client, _ []string) error {
			return s.configure(ctx, registry, subject, steps, strings.ToUpper(asked.Mode))
		})
	}
	return c
}

// configStep is one change of the settings of a subject, or of the registry if that is empty.
type configStep func(ctx context.Context, registry schemaclient.Client, subject string) error

// configSteps sets a mode that forbids changes last, and any other first.
func configSteps(asked schemas.Config) ([]configStep, error) {
	var config, mode []configStep

	if strings.EqualFold(asked.Mode, inherit) {
		asked.Mode = ""
		mode = append(mode, resetMode)
	}
	if asked.Mode != "" {
		mode = append(mode, setMode(asked.Mode))
	}

	if strings.EqualFold(asked.Compatibility, inherit) {
		asked.Compatibility = ""
		config = append(config, resetLevel)
	}
	if asked.Compatibility != "" || asked.Policy != "" {
		config = append(config, setLevelAndPolicy(asked.Compatibility, asked.Policy))
	}

	settings, err := asked.Settings()
	if strings.HasPrefix(settings[schemas.Mode], schemas.ReadOnly) {
		return append(config, mode...), err
	}
	return append(mode, config...), err
}

func resetLevel(ctx context.Context, registry schemaclient.Client, subject string) error {
	return registry.SetLevel(ctx, subject, schemaclient.InheritLevel)
}

func setLevelAndPolicy(level, policy string) configStep {
	return func(ctx context.Context, registry schemaclient.Client, subject string) error {
		return registry.Configure(ctx, subject, schemas.Config{Compatibility: level, Policy: policy})
	}
}

func resetMode(ctx context.Context, registry schemaclient.Client, subject string) error {
	return registry.SetMode(ctx, subject, schemaclient.InheritMode)
}

func setMode(mode string) configStep {
	return func(ctx context.Context, registry schemaclient.Client, subject string) error {
		return registry.SetMode(ctx, subject, mode)
	}
}

// settingsInForce returns the level, policy and mode that hold for a subject.
func settingsInForce(ctx context.Context, registry schemaclient.Client, subject string) (schemas.Settings, error) {
	all := schemas.Settings{}
	for _, root := range []string{"config", "mode"} {
		config, err := schemaclient.Get[schemas.Config](ctx, registry, schemaclient.Path(root, subject)+"?defaultToGlobal=true")
		if err != nil {
			return nil, err
		}
		all = all.With(config.Supported())
	}
	return all, nil
}

func (s commands) configure(ctx context.Context, registry schemaclient.Client, subject string, steps []configStep, askedMode string) error {
	for _, step := range steps {
		if err := step(ctx, registry, subject); err != nil {
			return err
		}
	}

	now, err := settingsInForce(ctx, registry, subject)
	if err != nil {
		return err
	}

	if subject != "" {
		if _, err := registry.Version(ctx, subject, schemas.Latest); schemas.Has(err, schemas.SubjectNotFound) {
			s.app.Notef("subject %q has no version yet", subject)
		}
	}
	level, policy, mode := now[schemas.Compatibility], now.Effective(schemas.Policy, nil), now[schemas.Mode]
	s.noteMode(askedMode, mode)
	return s.app.Print(map[string]string{"subject": subject, "compatibility": level, "policy": policy, "mode": mode}, func(w io.Writer) {
		fmt.Fprintf(w, "compatibility: %s\npolicy:        %s\nmode:          %s\n", level, policy, mode)
	})
}

// noteMode says what may surprise about a mode that was just set. asked is empty if none was.
func (s commands) noteMode(asked, inForce string) {
	switch {
	case asked == "":
	case inForce == schemas.Import:
		s.app.Notef("in mode IMPORT a new schema needs a chosen id, so serializers register none until --mode READWRITE; millrace schema import needs no mode")
	case inForce == schemas.ReadOnlyOverride && asked != inForce:
		s.app.Notef("the registry's mode READONLY_OVERRIDE overrides that of every subject; end it with: millrace schema config --mode READWRITE")
	}
}
