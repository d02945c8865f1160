package records

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/search"
)

const maskHelp = `--mask value.a.b hides a field of each value, which it decodes, and of each item in a list. A text
becomes "***", a number 0 and a boolean false. A type such as a date gets a blank that its schema
takes. Give your own as in value.status=NEW. Nulls, tombstones, keys and headers stay, and so does a
Protobuf field that is unset, unless its oneof has another branch. Any other value that lacks the
field, or is not JSON, ends consume before it is printed. Leave such records out with --filter, or
mask the object around the field.`

// masking is consume's --mask.
type masking struct {
	typed []string
	masks []*recordtext.Mask
}

func (m *masking) addFlag(c *cobra.Command) {
	c.Flags().StringArrayVar(&m.typed, "mask", nil, "hide this `FIELD` of the value, such as value.email, repeatable")
}

func (m *masking) given() bool { return len(m.typed) > 0 }

// check reads the flags.
func (m *masking) check() error {
	for _, text := range m.typed {
		mask, err := recordtext.ParseMask(text)
		if err != nil {
			return app.Usagef("--mask: %v", err)
		}
		m.masks = append(m.masks, mask)
	}
	return nil
}

// apply returns a record without the masked fields.
func (m *masking) apply(record schemacodec.Decoded) (schemacodec.Decoded, error) {
	for _, mask := range m.masks {
		value, err := mask.Apply(record.Value, record.ValueSchema())
		if err != nil {
			failure := fmt.Errorf("cannot mask %s in the value of %s: %w", mask, search.Place(record.Record), err)
			return record, app.Advise(failure, maskHint(err))
		}
		record = record.WithValue(value)
	}
	return record, nil
}

// maskHint returns the remedy for a value that cannot be masked.
func maskHint(err error) string {
	if misfit, ok := errors.AsType[*recordtext.NoBlankError](err); ok {
		return "give a value that the schema takes, with: --mask " + app.ShellWord(misfit.Path+"=VALUE")
	}

	missing, isMissing := errors.AsType[*recordtext.MissingFieldError](err)
	if !isMissing {
		return "leave such records out with --filter, or choose another range with -o"
	}

	const spelling = "spell it as consume --decode prints it; if only some records have it, "
	if missing.Parent != "value" {
		return spelling + "mask the object around it instead, with: --mask " + app.ShellWord(missing.Parent)
	}

	// The filter keeps tombstones, or the copy would have keys that the source has deleted.
	filter := fmt.Sprintf("value == nil || %q in value", missing.Name)
	return spelling + "leave the others out with: --filter " + app.ShellWord(filter)
}
