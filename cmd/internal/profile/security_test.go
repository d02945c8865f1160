package profile

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"
)

const clientFile = "# For the command line.\nbrokers: [a:1]\ntls-ca: ../ca.crt\nuser: 010\npassword-file: ~/a.password\n"

func TestAClientFileHoweverItWasSaved(t *testing.T) {
	want := map[string]string{"tls-ca": filepath.Join("/etc", "ca.crt"), "user": "010", "password-file": filepath.Join("/home/a", "a.password")}
	for _, text := range []string{clientFile, "\ufeff" + strings.ReplaceAll(clientFile, "\n", "\r\n"), strings.TrimSpace(clientFile)} {
		if p, err := parseClientFile("a", "/etc/admin/a.yaml", "/home/a", []byte(text)); err != nil || !maps.Equal(p.Security, want) {
			t.Errorf("%q: %v, %v", text, p.Security, err)
		}
	}
}

func FuzzClientFile(f *testing.F) {
	f.Add(clientFile)
	f.Add("brokers: a\ntls: [true]\n")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := parseClientFile("a", "/etc/a.yaml", "/home/a", []byte(text))
		for _, key := range PathKeys {
			if path := p.Security[key]; err == nil && path != "" && !filepath.IsAbs(path) {
				t.Errorf("%s is %q", key, path)
			}
		}
	})
}
