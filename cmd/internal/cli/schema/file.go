package schema

import (
	"fmt"
	"os"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/textfile"
)

// readText returns the text of a file, or of standard input, however an editor has saved it.
func (s commands) readText(path string, limit int) (string, error) {
	from := s.app.In
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return "", app.Usagef("%v", err)
		}
		defer file.Close()
		from = file
	}

	text, err := textfile.Read(from, limit)
	if err != nil {
		return "", app.Advise(fmt.Errorf("%s: %w", path, err), "see: "+s.app.Command+" --help")
	}
	return text, nil
}
