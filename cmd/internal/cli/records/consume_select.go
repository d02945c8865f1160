package records

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/search"
)

// recordPicker applies the selection of consume. It decodes what has a schema, also if that is printed raw.
type recordPicker struct {
	app       *app.App
	selection *selection
	raw       bool // --raw
	commits   bool // a record that is left out never comes again

	decoder  *search.SelectorDecoder // nil if nothing is to be decoded
	notedRaw bool                    // a note has told of a record that no schema decodes
}

func (p *recordPicker) addFlag(c *cobra.Command) {
	c.Flags().BoolVar(&p.raw, "raw", false, "with --grep or --filter: decode no more than --decode says")
	app.CommandLineOnly(c, "raw")
}

// connect gives the picker its registry, if the selection reads keys or values.
func (p *recordPicker) connect(codec schemacodec.Codec) {
	if !p.raw {
		p.decoder = search.NewSelectorDecoder(&p.selection.Selector, codec)
	}
}

// takes reports whether a record is selected. printed is that record as --decode has left it. takes fails
// rather than leave out a record that may match.
func (p *recordPicker) takes(ctx context.Context, printed schemacodec.Decoded) (bool, error) {
	if !p.selection.given() {
		return true, nil
	}

	decoded, schemaErr := p.decoder.Decode(ctx, printed)
	if schemaErr == nil && p.decoder != nil && decoded.Failed && p.commits {
		// The stored bytes are all there is of a damaged record, but a group should not pass it unseen.
		schemaErr = errors.New(decoded.Fault)
	}

	failures := p.selection.Failures
	matches, err := p.selection.takes(decoded.Searchable(), printed.Record)

	switch {
	case matches || err != nil:
		return matches, err
	case schemaErr != nil:
		return false, app.Advise(fmt.Errorf("the search stops at %s, which it cannot decode: %w", search.Place(printed.Record), schemaErr), undecodableHint)
	case p.commits && p.selection.Failures > failures:
		p.selection.noted = p.selection.Failures // the error tells of it
		return false, app.Advise(fmt.Errorf("--filter fails on %w", p.selection.FirstFailure),
			"the group has not passed this record; give a field that may be missing a default, as in (value?.total ?? 0) > 100")
	}

	p.noteRaw(printed, decoded)
	return false, nil
}

// noteRaw tells of the first record that is left out by its stored bytes although it seems to have a
// schema, unless --decode has told of it.
func (p *recordPicker) noteRaw(printed, decoded schemacodec.Decoded) {
	if decoded.Fault == printed.Fault || p.notedRaw {
		return
	}

	p.notedRaw = true
	p.app.Notef("the stored bytes of %s were searched: %s", search.Place(printed.Record), app.Escape(decoded.Fault))
}
