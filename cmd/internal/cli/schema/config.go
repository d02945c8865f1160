package schema

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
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

The value default removes a setting. --compatibility default also removes the policy.`,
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
type configStep struct {
	// name is what it changes, for the error of a later step.
	name  string
	apply func(ctx context.Context, registry schemaclient.Client, subject string) error
}

// configSteps sets a mode that forbids changes last, and any other first.
func configSteps(asked schemas.Config) ([]configStep, error) {
	changes, err := askedChanges(asked)
	if err != nil {
		return nil, err
	}

	mode, changesMode := changes[schemas.Mode]
	delete(changes, schemas.Mode)

	var steps []configStep
	if changesMode {
		steps = append(steps, modeStep(mode))
	}
	if len(changes) > 0 {
		steps = append(steps, compatibilityStep(changes))
	}

	if strings.HasPrefix(mode, schemas.ReadOnly) {
		slices.Reverse(steps)
	}
	return steps, nil
}

// askedChanges returns the settings that the flags name. One that is to be removed has an empty value.
func askedChanges(asked schemas.Config) (schemas.Settings, error) {
	if strings.EqualFold(asked.Compatibility, inherit) {
		asked.Policy = cmp.Or(asked.Policy, inherit)
	}

	changes := asked.Supported()
	for key, value := range changes {
		if strings.EqualFold(value, inherit) {
			changes[key] = ""
		}
	}

	toSet := schemas.Settings{}.With(changes)
	return changes, toSet.Check()
}

func compatibilityStep(changes schemas.Settings) configStep {
	return configStep{"the compatibility", func(ctx context.Context, registry schemaclient.Client, subject string) error {
		return registry.ChangeConfig(ctx, subject, changes)
	}}
}

func modeStep(mode string) configStep {
	return configStep{"the mode", func(ctx context.Context, registry schemaclient.Client, subject string) error {
		return registry.SetMode(ctx, subject, mode)
	}}
}

// applySteps stops at the first step that fails. Its error names the step that was made before.
func applySteps(ctx context.Context, registry schemaclient.Client, subject string, steps []configStep) error {
	for i, step := range steps {
		err := step.apply(ctx, registry, subject)
		if err != nil && i > 0 {
			return fmt.Errorf("%s is set as asked, but not %s: %w", steps[i-1].name, step.name, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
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
	if err := applySteps(ctx, registry, subject, steps); err != nil {
		return err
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
