package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

var (
	// safeVersion matches what can go into a file name and a linker flag as it is.
	safeVersion = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.+-]*$`)
	// describedVersion splits the output of git describe into the tag's number, its pre-release
	// part, and what git appends for later commits and uncommitted changes.
	describedVersion = regexp.MustCompile(
		`^v?(\d+(?:\.\d+)+)(-.+?)??((?:-\d+-g[0-9a-f]+)?(?:-dirty)?)$`)
)

func checkVersion(version string) error {
	if version == "" {
		return errors.New("no version: name one, as in make dist VERSION=v1.2.3")
	}
	if !safeVersion.MatchString(version) {
		return fmt.Errorf("version %q: use only letters, digits and . + -, as in v1.2.3", version)
	}
	return nil
}

// fileVersion returns the version as file names have it: 1.2.3 for v1.2.3.
func fileVersion(version string) string {
	if describedVersion.MatchString(version) {
		return strings.TrimPrefix(version, "v")
	}
	return version
}

// debianVersion converts a version so that dpkg orders it correctly: a pre-release before its
// release, later commits after it, and a build without a tag before every release.
func debianVersion(version string) string {
	dotted := func(s string) string { return strings.ReplaceAll(strings.TrimPrefix(s, "-"), "-", ".") }
	parts := describedVersion.FindStringSubmatch(version)
	if parts == nil {
		return "0.0.0+" + dotted(version)
	}
	number, prerelease, commits := parts[1], parts[2], parts[3]
	if prerelease != "" {
		number += "~" + dotted(prerelease)
	}
	if commits != "" {
		number += "+" + dotted(commits)
	}
	return number
}
