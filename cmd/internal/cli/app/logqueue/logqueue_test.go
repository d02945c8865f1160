package logqueue

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLineIsWrittenWhenWriteReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		fmt.Fprintln(New(&out, nil), "last words")
		if out.String() != "last words\n" {
			t.Errorf("the log has %q", out.String())
		}
	})
}

func TestStoppedReaderHoldsNobodyUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines, lineBytes = 3000, 1024
		reader, pipe := io.Pipe()
		var w *Writer
		w = New(pipe, func(lines int) { fmt.Fprintf(w, "dropped %d\n", lines) })

		began := time.Now()
		var want strings.Builder
		kept := 1 + maxBytes/lineBytes // The first is on its way already.
		for i := range lines {
			line := fmt.Sprintf("%*d\n", lineBytes-1, i)
			fmt.Fprint(w, line)
			if i < kept {
				want.WriteString(line)
			}
		}
		fmt.Fprintf(&want, "dropped %d\n", lines-kept)
		if waited := time.Since(began); waited > patience {
			t.Errorf("the authors waited for %v", waited)
		}

		go func() {
			w.Flush(time.Second)
			pipe.Close()
		}()
		got, _ := io.ReadAll(reader)
		if string(got) != want.String() {
			t.Errorf("the log has %d bytes, want %d; it ends with %q", len(got), want.Len(), got[len(got)-30:])
		}
	})
}
