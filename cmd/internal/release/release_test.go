package main

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// checkout is the top of the repository, seen from this package.
const checkout = "../../.."

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestVersionsInFileNames(t *testing.T) {
	for _, c := range []struct{ version, file, debian string }{
		{"v1.2.3", "1.2.3", "1.2.3"},
		{"1.2.3", "1.2.3", "1.2.3"},
		{"v1.2.3-rc.1", "1.2.3-rc.1", "1.2.3~rc.1"},
		{"v1.2.3-dirty", "1.2.3-dirty", "1.2.3+dirty"},
		{"v1.2.3-14-gabc1234", "1.2.3-14-gabc1234", "1.2.3+14.gabc1234"},
		{"v1.2.3-rc-1-2-gabc1234-dirty", "1.2.3-rc-1-2-gabc1234-dirty", "1.2.3~rc.1+2.gabc1234.dirty"},
		{"1234567", "1234567", "0.0.0+1234567"},
		{"abc1234-dirty", "abc1234-dirty", "0.0.0+abc1234.dirty"},
		{"vendor", "vendor", "0.0.0+vendor"},
	} {
		if file, debian := fileVersion(c.version), debianVersion(c.version); file != c.file || debian != c.debian {
			t.Errorf("%s gives %s and %s, want %s and %s", c.version, file, debian, c.file, c.debian)
		}
	}
}

func TestMistakesAreRejectedBeforeBuilding(t *testing.T) {
	for _, c := range []struct {
		source string
		args   []string
		want   string
	}{
		{checkout, nil, "make dist VERSION="},
		{checkout, []string{"-version", "1.0 beta"}, `"1.0 beta"`},
		{checkout, []string{"-version", "release/1.0"}, `"release/1.0"`},
		{checkout, []string{"-version", "v1.0.0", "-platforms", "linux"}, "OS/ARCH"},
		{checkout, []string{"-version", "v1.0.0", "dist"}, `unexpected argument "dist"`},
		{".", []string{"-version", "v1.0.0"}, "top of a checkout"},
	} {
		_, err := parseArgs(t.Context(), c.source, c.args)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want an error with %q", c.args, err, c.want)
		}
	}
}

func TestWindowsGetsAZipFile(t *testing.T) {
	stage := t.TempDir()
	must(t, os.WriteFile(filepath.Join(stage, "millrace.exe"), []byte("program"), 0o600))
	r := &release{version: "v1.2.3", modified: time.Unix(1_800_000_000, 0).UTC()}
	packed, err := r.archive(platform{"windows", "amd64"}, stage)
	must(t, err)
	archive, err := zip.NewReader(bytes.NewReader(packed.data), int64(len(packed.data)))
	must(t, err)
	content, err := fs.ReadFile(archive, "millrace_1.2.3_windows_amd64/millrace.exe")
	must(t, err)
	if packed.name != "millrace_1.2.3_windows_amd64.zip" || string(content) != "program" {
		t.Errorf("%s holds %q", packed.name, content)
	}
	if modified := archive.File[0].Modified; !modified.Equal(r.modified) {
		t.Errorf("the file's time is %v, want %v", modified, r.modified)
	}
}

func TestDebianSourcesAreStaged(t *testing.T) {
	stage := t.TempDir()
	must(t, stageDebian(stage))
	description, err := os.ReadFile(filepath.Join(stage, "debian/nfpm.yaml"))
	must(t, err)
	for _, word := range strings.Fields(string(description)) {
		if info, err := os.Stat(filepath.Join(stage, word)); strings.HasPrefix(word, "debian/") && (err != nil || info.Size() == 0) {
			t.Errorf("the package needs %s, which is not staged", word)
		}
	}
}

func TestModuleWithoutLicenseIsRejected(t *testing.T) {
	dir := t.TempDir()
	pkg := linkedPackage{Dir: dir, Module: &linkedModule{Path: "example.com/m", Version: "v1.0.0", Dir: dir}}
	err := pkg.findLegalFiles(map[string]string{})
	if err == nil || !strings.Contains(err.Error(), "example.com/m@v1.0.0") {
		t.Errorf("got %v, want an error that names the module", err)
	}
}
