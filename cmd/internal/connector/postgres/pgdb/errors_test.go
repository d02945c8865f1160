package pgdb

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnUnusableURLIsExplainedWithoutItsPassword(t *testing.T) {
	for address, want := range map[string]string{
		"postgres://ann:hunter2@db/shop?sslmode=perhaps":            "sslmode is invalid",
		"postgres://ann:hunter2@db/shop?target_session_attrs=other": "target_session_attrs",
		"postgres://db/shop?sslmode=perhaps&password=hunter2":       "sslmode is invalid",
		"postgres://db/shop?password=a&hunter2":                     "%XX",
		"postgres://db/shop?PASSWORD=hunter2%zz":                    "%XX",
	} {
		_, err := Login{URL: address}.config()
		got := fmt.Sprint(err)
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") || strings.Contains(got, "://") {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}

func TestRootCertificateThatCannotBeReadIsExplained(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, []byte("\xff\xfe-\x00-\x00"), 0o600); err != nil {
		t.Fatal(err)
	}

	_, err := Login{URL: "postgres://db/shop?sslmode=verify-full&sslrootcert=" + url.QueryEscape(file)}.config()
	if err == nil || !strings.Contains(err.Error(), "sslrootcert has no certificate") {
		t.Errorf("got %v", err)
	}
}
