package serve

import (
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestChooseMemory(t *testing.T) {
	for _, c := range []struct {
		flag   string
		cgroup uint64
		err    error
		want   int64
		says   string
	}{
		{"auto", 0, memlimit.ErrNoLimit, 0, ""},
		{"auto", 0, fs.ErrPermission, 0, "cannot be read"},
		{"auto", 1 << 30, nil, 1 << 30, ""},
		{"auto", 64 << 20, nil, 64 << 20, "below the minimum"},
		{"none", 1 << 30, nil, 0, ""},
		{"256MB", 0, memlimit.ErrNoCgroup, 256e6, ""},
		{"512Mi", 1 << 30, nil, 512 << 20, ""},
		{"2g", 1 << 30, nil, 2e9, "above the cgroup's limit"},
		{"256", 0, nil, 0, "at least 256 MB"},
		{"half", 0, nil, 0, "want a size"},
	} {
		var said strings.Builder
		got, _, err := chooseMemory(c.flag, func() (uint64, error) { return c.cgroup, c.err }, slog.New(slog.NewTextHandler(&said, nil)))
		if err != nil {
			fmt.Fprint(&said, err)
		}
		if got != c.want || !strings.Contains(said.String(), c.says) || c.says == "" && said.Len() > 0 {
			t.Errorf("%+v: got %d and %q", c, got, &said)
		}
	}
}
