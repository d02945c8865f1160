package segment

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// surveyed has a letter for each piece of a file: a good Frame, a Bad one, or ? for none. The
// pieces must cover all but zeros.
func surveyed(t *testing.T, data []byte) (letters string) {
	t.Helper()
	disk := crashfs.New(1)
	written := vfs.WriteFile(disk, "/frames", data)
	file, err := disk.OpenReadOnly("/frames")
	if err := errors.Join(written, err); err != nil {
		t.Fatal(err)
	}
	end := int64(0)
	for p, err := range Survey(&meteredFile{file, 4 * MaxFrameSize}) {
		if err != nil || p.Position != end || p.Size <= 0 || p.Frame != nil && !bytes.Equal(p.Frame, data[end:end+p.Size]) {
			t.Fatalf("behind byte %d: %+v, %v", end, p, err)
		}
		switch end += p.Size; {
		case p.Bad == "":
			letters += "F"
		case p.Frame != nil:
			letters += "B"
		default:
			letters += "?"
		}
	}
	if !allZero(data[end:]) {
		t.Fatalf("it ends at byte %d of %d", end, len(data))
	}
	return letters
}

func TestSurvey(t *testing.T) {
	frame := func(offset Offset, value []byte) []byte {
		b := Build([]Record{{Value: value}}, BuildOptions{})
		set64(0, int64(offset))(b)
		return b
	}
	a, b, c := frame(0, noise(100)), frame(1, noise(100)), frame(2, noise(100))
	rotten := func(frame []byte, at int) []byte {
		return slices.Concat(frame[:at], []byte{frame[at] ^ 0x40}, frame[at+1:])
	}
	for name, row := range map[string]struct {
		parts [][]byte
		want  string
	}{
		"empty":                  {nil, ""},
		"preallocated":           {[][]byte{a, b, make([]byte, 999)}, "FF"},
		"a rotten record":        {[][]byte{a, rotten(b, 99), c}, "FBF"},
		"two in a row":           {[][]byte{rotten(a, 99), rotten(b, 99), c}, "BBF"},
		"the last one":           {[][]byte{a, rotten(b, 99)}, "FB"},
		"a rotten length":        {[][]byte{rotten(a, atLength+3), b, c}, "?FF"},
		"a rotten magic":         {[][]byte{a, rotten(b, atMagic), c}, "F?F"},
		"a hole of chunks":       {[][]byte{a, make([]byte, 2*ChunkFar+7), c}, "F?F"},
		"a torn end":             {[][]byte{a, b[:90]}, "F?"},
		"a batch within a batch": {[][]byte{rotten(frame(0, c), atCRC), b}, "BF"},
	} {
		if got := surveyed(t, slices.Concat(row.parts...)); got != row.want {
			t.Errorf("%s: got %s, want %s", name, got, row.want)
		}
	}
}

func FuzzSurvey(f *testing.F) {
	seed(f)
	f.Fuzz(func(t *testing.T, data []byte) { surveyed(t, slices.Concat(data, data)) })
}

// meteredFile fails when more than so many bytes were read.
type meteredFile struct {
	vfs.File
	left int
}

func (f *meteredFile) ReadAt(p []byte, at int64) (int, error) {
	if f.left -= len(p); f.left < 0 {
		return 0, errors.New("too much was read")
	}
	return f.File.ReadAt(p, at)
}

// TestSurveyOfRecordsThatLookLikeHeaders: every sixteenth byte of a value seems to begin a frame
// of half a mebibyte.
func TestSurveyOfRecordsThatLookLikeHeaders(t *testing.T) {
	numbers := bytes.Repeat([]byte{2, 0, 0, 0, 0, 0, 1, 9, 0, 8, 0, 0, 0, 0, 0, 0}, 4000)
	rotten := Build([]Record{{Value: numbers}}, BuildOptions{})
	rotten[atMagic]++
	for count, want := range map[Offset]string{1: "?F", 2: "?FF"} {
		data := slices.Clone(rotten)
		for i := range count {
			data = append(data, Build([]Record{{Value: noise(600_000)}}, BuildOptions{BaseOffset: 1 + i})...)
		}
		if got := surveyed(t, data); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// TestSurveyBesideASeal: preallocated space is given back after the size was asked for.
func TestSurveyBesideASeal(t *testing.T) {
	disk := crashfs.New(1)
	frame := Build([]Record{{Value: noise(100)}}, BuildOptions{})
	written := vfs.WriteFile(disk, "/frames", slices.Concat(frame, make([]byte, 999)))
	file, err := disk.Open("/frames")
	if err := errors.Join(written, err); err != nil {
		t.Fatal(err)
	}
	disk.Inject(crashfs.Fault{Op: crashfs.OpRead, Nth: 1, Do: func() { written = file.Truncate(int64(len(frame))) }})
	var got []byte
	for p, err := range Survey(file) {
		if got = append(got, p.Frame...); err != nil || p.Bad != "" {
			t.Fatalf("%q, %v", p.Bad, err)
		}
	}
	if written != nil || !bytes.Equal(got, frame) {
		t.Errorf("%d of %d bytes, %v", len(got), len(frame), written)
	}
}
