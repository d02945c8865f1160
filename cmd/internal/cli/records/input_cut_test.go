package records

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// transcript returns all that reading a text gives: records, notes and the error.
func transcript(t *testing.T, layout, text string, mayCut bool) string {
	var told strings.Builder
	in := &input{from: strings.NewReader(text), maxRecord: 1000, notef: func(format string, args ...any) { fmt.Fprintf(&told, format, args...) }}

	l, err := newLayoutReader(in, layout)
	if err != nil || !l.plain {
		t.Fatalf("%s is no plain layout: %v", layout, err)
	}
	l.plain = mayCut

	for read := l.open(); ; {
		r, err := read()
		if err != nil {
			return told.String() + err.Error()
		}
		fmt.Fprintf(&told, "%v: %#v=%#v\n", r.place, r.Key, r.Value)
	}
}

func TestCuttingGivesWhatFranzGoParses(t *testing.T) {
	layouts := []string{`%v\n`, `%k\n`, `%k:%v\n`, `%v::%k\r\n`, `%k\r%v\r\n`, `"%k":"%v"\n`, `%k:%v:%v;`, `:%v;;`, `%k:%v\n\n`}
	pieces := []string{"a", "b", ":", ":", "::", `"`, `":"`, ";", "\n", "\n", "\r", "\r\n", " ", byteOrderMark}
	random := rand.New(rand.NewPCG(1, 2))

	for range 3000 {
		layout := layouts[random.IntN(len(layouts))]
		var text string
		for range random.IntN(12) {
			text += pieces[random.IntN(len(pieces))]
		}

		if got, want := transcript(t, layout, text, true), transcript(t, layout, text, false); got != want {
			t.Fatalf("%q in the layout %s gives\n%s\nwant\n%s", text, layout, got, want)
		}
	}
}

func TestOnlyRegularFilesNeverPause(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	pipe, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	defer writer.Close()

	regular, standard := inputFile{name: file.Name(), regular: true}, inputFile{name: standardInput}
	for _, test := range []struct {
		name  string
		files []inputFile
		in    io.Reader
		want  bool
	}{
		{"a file", []inputFile{regular}, pipe, true},
		{"a file as standard input", []inputFile{standard}, file, true},
		{"a pipe", []inputFile{standard}, pipe, false},
		{"a pipe after a file", []inputFile{regular, standard}, pipe, false},
		{"a named pipe", []inputFile{{name: "fifo"}}, file, false},
	} {
		o := produceOptions{app: new(app.App), files: test.files}
		o.app.In = test.in

		if got := o.inputNeverPauses(); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}
