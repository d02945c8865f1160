package serve

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/profile"
)

func TestDevSuggestsNoCommandThatWouldFollowAProfile(t *testing.T) {
	const address = "127.0.0.1:9092"
	const profiles = "profiles:\n  real:\n    brokers: [real.invalid:9092]\n"

	for name, c := range map[string]struct {
		file, named string
		wantAddress bool
	}{
		"none is in use": {file: profiles},
		"one is current": {file: "current: real\n" + profiles, wantAddress: true},
		"one is named":   {file: profiles, named: "real", wantAddress: true},
	} {
		a := &app.App{Brokers: []string{address}, ProfileName: c.named}
		a.Environ = []string{"XDG_CONFIG_HOME=" + t.TempDir()}

		path := profile.Path(a.Getenv)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}

		var report strings.Builder
		o := devOptions{app: a}
		o.writeReport(&report, DevReport{Nodes: []devNode{{Kafka: address}}})
		if strings.Contains(report.String(), "topic create orders -b "+address) != c.wantAddress {
			t.Errorf("%s: the report is:\n%s", name, &report)
		}
	}
}
