package records

import (
	"context"
	"errors"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// This file has what consume does so that produce can rely on its lines of JSON.

// identifier adds to a line the GUIDs of the schemas that are not decoded. Its zero value does nothing.
type identifier struct {
	app     *app.App
	decoder *schemacodec.Decoder
	// toldOfUnusable says that the user knows of a schema without a GUID.
	toldOfUnusable bool
	// isUnavailable says that the registry has failed to answer.
	isUnavailable bool
}

func newIdentifier(a *app.App, codec schemacodec.Codec) identifier {
	return identifier{app: a, decoder: &schemacodec.Decoder{Codec: codec, Mixed: true, Automatic: true}}
}

// identify gives up once the registry is unavailable, since the records can be read without it.
func (i *identifier) identify(ctx context.Context, record schemacodec.Decoded) schemacodec.Decoded {
	if i.decoder == nil {
		return record
	}
	if i.isUnavailable {
		return record.Unidentified()
	}

	record, err := i.decoder.Identify(ctx, record)
	switch {
	case err == nil:
	case errors.Is(err, schemas.ErrNoRegistry):
		i.decoder = nil
	case errors.Is(err, schemacodec.ErrUnusableSchema):
		if !i.toldOfUnusable {
			i.app.Notef("some lines have null in %s, so produce will refuse them: %v", schemas.GUIDsField, err)
		}
		i.toldOfUnusable = true
	default:
		if ctx.Err() == nil {
			i.app.Notef("the lines from here on have null in %s, so produce will refuse them: %v", schemas.GUIDsField, err)
		}
		i.isUnavailable = true
	}
	return record
}

// printsRange reports whether the output is meant to be all records up to an end. A group instead goes
// on where it has stopped.
func (o *consumeOptions) printsRange() bool { return o.ends && o.group == "" }

// checkComplete fails if SIGTERM, as from timeout(1), has ended a range early.
func (o *consumeOptions) checkComplete(ctx context.Context) error {
	if o.printsRange() && !o.counted && errors.Is(context.Cause(ctx), app.ErrTerminated) {
		return app.Advise(errors.New("consume was terminated before the end, so records are missing"), "run it again, and give it more time")
	}
	return nil
}

// failPipe makes the program that reads JSON from a pipe fail too. A shell reports only the exit code of
// a pipeline's last program.
func (o *consumeOptions) failPipe(ctx context.Context, commandLine []string, err error) {
	if o.printedAll {
		// Only the decoding of some records has failed, and their own lines say so.
		return
	}

	// A signal or a closed pipe is the usual end of any output but a range.
	wasStopped := ctx.Err() != nil || errors.As(err, new(*app.Silent))
	if wasStopped && !o.printsRange() {
		return
	}
	if !o.readerExpectsJSON(commandLine) || !isPipe(o.app.Out) {
		return
	}

	// If the reader is gone, SIGPIPE must not replace the exit code.
	o.app.OutliveTerminal()
	_, _ = io.WriteString(o.app.Out, recordtext.CutShort) // the command has an error already
}

// asksForJSON matches the word for JSON in -f json, -efjson, --format=json and --json-values.
var asksForJSON = regexp.MustCompile(`(?i)(^|=|^-[a-z]*f)(json|jsonl|ndjson)$|^--json`)

// readerExpectsJSON reports whether standard output was meant to have lines of JSON.
func (o *consumeOptions) readerExpectsJSON(commandLine []string) bool {
	if o.exec.given {
		// The layout is for the input of the commands.
		return false
	}
	if o.accepted {
		return o.printsJSON
	}

	// The parser stops at the first wrong flag, so the words themselves must tell.
	words := append([]string{o.app.Format, o.app.Getenv(app.EnvPrefix + "LAYOUT"), o.layout}, commandLine...)
	isMisspelt := !strings.Contains(o.layout, "%") && app.Nearest(o.layout, []string{jsonLayout}) != ""
	return isMisspelt || slices.ContainsFunc(words, asksForJSON.MatchString)
}

func isPipe(out io.Writer) bool {
	file, isFile := out.(*os.File)
	if !isFile {
		return false
	}

	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}
