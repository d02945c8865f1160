package records

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"

	"github.com/klauspost/compress/gzip"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/textfile"
)

// standardInput is the name of standard input among files.
const standardInput = "-"

const gzipStart = "\x1f\x8b\x08"

// archiveStarts are the first bytes of the compressed files that produce does not unpack.
var archiveStarts = []struct{ start, name, unpacker string }{
	{"\x28\xb5\x2f\xfd", "compressed with zstd", "zstd -dc"},
	{"\xfd7zXZ\x00", "compressed with xz", "xz -dc"},
	{"\x04\x22\x4d\x18", "compressed with lz4", "lz4 -dc"},
	{"BZh91AY&SY", "compressed with bzip2", "bzip2 -dc"},
	{"PK\x03\x04", "a zip archive", "unzip -p"},
}

// inputFile is a file that produce reads, or standard input.
type inputFile struct {
	name    string
	regular bool // it can be read twice, which a pipe cannot
}

func (o *produceOptions) readsStandardInput() bool {
	return slices.Contains(o.files, inputFile{name: standardInput})
}

// inputNeverPauses reports whether all input comes from regular files, as standard input can too.
func (o *produceOptions) inputNeverPauses() bool {
	mayPause := func(f inputFile) bool {
		if f.name == standardInput {
			return !isRegularFile(o.app.In)
		}
		return !f.regular
	}
	return !slices.ContainsFunc(o.files, mayPause)
}

func isRegularFile(r io.Reader) bool {
	file, isFile := r.(*os.File)
	if !isFile {
		return false
	}

	info, err := file.Stat()
	return err == nil && info.Mode().IsRegular()
}

// endOfInputKeys names the keys that end the input from a terminal.
func endOfInputKeys() string {
	if runtime.GOOS == "windows" {
		return "Ctrl-Z and Enter"
	}
	return "Ctrl-D"
}

// findFiles checks that each file can be read, and names all that cannot.
func findFiles(names []string) ([]inputFile, error) {
	files := make([]inputFile, len(names))
	var faults []error
	for i, name := range names {
		files[i].name = name
		if name == standardInput {
			if slices.Index(names, name) < i {
				faults = append(faults, app.Usagef("- is given twice, and standard input can be read only once"))
			}
			continue
		}
		info, err := os.Stat(name)
		if err == nil && info.IsDir() {
			err = errors.New("it is a directory")
		}
		if files[i].regular = err == nil && info.Mode().IsRegular(); files[i].regular { // opening a pipe would wait
			var file *os.File
			if file, err = os.Open(name); err == nil {
				err = file.Close()
			}
		}
		if err != nil {
			faults = append(faults, app.Usagef("cannot read file %q: %s", name, textfile.WithoutPath(err)).
				WithHint("the arguments after the topic are files; give a record itself on standard input: echo TEXT | millrace produce TOPIC"))
		}
	}
	return files, errors.Join(faults...)
}

// fileReader reads files one after the other. Each has a reader of its own, so no record reaches
// from one into the next, and each may begin with a byte order mark.
type fileReader struct {
	stdin   input // the model for the input of each file
	layout  string
	files   []inputFile // that are not open yet
	address func(*inputRecord) error

	file io.Closer
	read recordSource // nil between two files
}

// next is a recordSource. It closes each file at its end or its first error.
func (f *fileReader) next() (*inputRecord, error) {
	for {
		if f.read == nil {
			if len(f.files) == 0 {
				return nil, io.EOF
			}
			if err := f.open(f.files[0].name); err != nil {
				f.close()
				return nil, err
			}
			f.files = f.files[1:]
		}
		r, err := f.read()
		if err == nil {
			err = f.address(r)
		}
		if err == errBlankLine {
			continue
		}
		if err != nil {
			f.close()
		}
		if !errors.Is(err, io.EOF) {
			return r, err
		}
	}
}

func (f *fileReader) close() {
	if f.file != nil {
		_ = f.file.Close() // it was only read
	}
	f.file, f.read = nil, nil
}

func (f *fileReader) open(name string) (err error) {
	in := f.stdin
	if name != standardInput {
		file, err := os.Open(name)
		if err != nil {
			return app.Advise(fmt.Errorf("cannot read file %q: %w", name, textfile.WithoutPath(err)), "it was there when produce began").Named(app.CodeInput)
		}
		f.file, in.from, in.name = file, file, name
		if isTextLayout(f.layout) {
			if in.from, err = gunzipped(name, file); err != nil {
				return err
			}
		}
	}
	f.read, err = recordReader(&in, f.layout)
	return err
}

// gunzipped is the content of a file that may be compressed with gzip.
func gunzipped(name string, file io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(&stickyReader{from: file})
	for _, a := range archiveStarts {
		if startsWith(buffered, a.start) {
			return nil, app.Advise(fmt.Errorf("%s is %s, not text", name, a.name),
				"unpack it first: "+a.unpacker+" "+app.ShellWord(name)+" | millrace produce ...").Named(app.CodeInput)
		}
	}
	if !startsWith(buffered, gzipStart) {
		return buffered, nil
	}
	content, err := gzip.NewReader(buffered)
	if err != nil {
		return nil, unreadable(place{name, "line", 1}, damagedGzip(err))
	}
	return gzipContent{content}, nil
}

// gzipContent names gzip in its errors. A reader of records would take a bare "unexpected EOF" for
// a record that is cut short.
type gzipContent struct{ from io.Reader }

// Read implements io.Reader.
func (g gzipContent) Read(p []byte) (int, error) {
	n, err := g.from.Read(p)
	if err != nil && err != io.EOF {
		err = damagedGzip(err)
	}
	return n, err
}

func damagedGzip(err error) error {
	return fmt.Errorf("the gzip data is damaged or cut short (%v)", err)
}
