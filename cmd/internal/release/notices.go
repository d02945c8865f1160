package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const noticesFile = "THIRD_PARTY_NOTICES"

const noticesIntroduction = `Millrace is under the Apache License 2.0; see LICENSE. The binary also contains the
works below. Each Go module is unmodified, and "go mod download MODULE@VERSION" fetches its
source code, including that of the modules under the Mozilla Public License.
`

// legalFile matches the names of files that have to accompany a binary.
var legalFile = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice|patents)(-(bsd|mit|apache))?(\.(txt|md))?$`)

// linkedPackage is the part of go list's output that locates a package's licenses.
type linkedPackage struct {
	Dir    string
	Module *linkedModule // nil in the standard library
}

type linkedModule struct {
	Path, Version, Dir string
	Main               bool
}

// thirdPartyNotices returns the license and notice files of everything that is linked into the
// binary for a platform: Go, the modules, and the data that this module embeds.
func thirdPartyNotices(ctx context.Context, source string, p platform) ([]byte, error) {
	listed, err := output(ctx, source, p.environ(),
		"go", "list", "-deps", "-json=Dir,Module", mainPackage)
	if err != nil {
		return nil, err
	}
	paths := map[string]string{} // by heading
	for decoder := json.NewDecoder(strings.NewReader(listed)); decoder.More(); {
		var pkg linkedPackage
		if err := decoder.Decode(&pkg); err != nil {
			return nil, fmt.Errorf("read go list: %w", err)
		}
		if err := pkg.findLegalFiles(paths); err != nil {
			return nil, err
		}
	}
	if paths["Go: LICENSE"], err = goLicense(ctx, source); err != nil {
		return nil, err
	}
	notices := bytes.NewBufferString(noticesIntroduction)
	rule := strings.Repeat("=", 80)
	for _, heading := range slices.Sorted(maps.Keys(paths)) {
		text, err := os.ReadFile(paths[heading])
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(notices, "\n%s\n%s\n%s\n\n%s", rule, heading, rule, text)
	}
	return notices.Bytes(), nil
}

// findLegalFiles adds the files in the package's directory and its parents within the module,
// because some modules carry code under other licenses in subdirectories.
func (pkg linkedPackage) findLegalFiles(paths map[string]string) error {
	m := pkg.Module
	if m == nil {
		return nil
	}
	relative, err := filepath.Rel(m.Dir, pkg.Dir)
	if err != nil {
		return err
	}
	work, found := m.Path+"@"+m.Version, false
	if m.Main {
		work = m.Path
	}
	for dir := filepath.ToSlash(relative); ; dir = path.Dir(dir) {
		if m.Main && dir == "." {
			return nil // our own LICENSE is packed separately
		}
		entries, err := os.ReadDir(filepath.Join(m.Dir, dir))
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if legalFile.MatchString(entry.Name()) && !entry.IsDir() {
				name := path.Join(dir, entry.Name())
				paths[work+": "+name], found = filepath.Join(m.Dir, name), true
			}
		}
		if dir == "." {
			break
		}
	}
	if !found {
		return fmt.Errorf("%s has no license file, so it cannot be distributed", work)
	}
	return nil
}

// goLicense returns the path of the toolchain's license. Homebrew moves it one level up, and the
// packages of Linux distributions keep it with their documentation.
func goLicense(ctx context.Context, source string) (string, error) {
	root, err := output(ctx, source, nil, "go", "env", "GOROOT")
	if err != nil {
		return "", err
	}
	root = strings.TrimSpace(root)
	for _, dir := range []string{root, filepath.Dir(root)} {
		name := filepath.Join(dir, "LICENSE")
		if _, err := os.Stat(name); err == nil {
			return name, nil
		}
	}
	return "", fmt.Errorf("%s has no LICENSE file; build releases with Go from go.dev/dl", root)
}
