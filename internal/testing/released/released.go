// Package released lists the releases, and unpacks their sources from the git history.
package released

import (
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/millrace/millrace/replication/metadata"
)

// Release is a version that users have.
type Release struct {
	Name, Commit string
	// Level is the highest cluster level that it supports.
	Level metadata.Level
}

// All has the releases in the order of their age. A new one is a row at the end.
var All = []Release{
	{Name: "0.1.0", Commit: "034f00b313ada01bada13dbf7d2ae5f1e30e8b56", Level: 1},
	{Name: "0.2.0", Commit: "1b101dc32381d8a38a34325187c6a3e81f3a718e", Level: 5},
	{Name: "0.3.0", Commit: "86c74690a267740de26024837610026e22eea405", Level: 8},
	{Name: "0.4.0", Commit: "e5f6c8701ebe8a7e656585dfba57f4542a5e2f94", Level: 8},
	{Name: "0.5.0", Commit: "abb043286d07caf1ec707085874d42e47f43e038", Level: 9},
	{Name: "0.6.0", Commit: "8dacfd9fa2da25e6accad2ac17801bcbc6434ef1", Level: 10},
}

// Last returns the newest release.
func Last() Release { return All[len(All)-1] }

// Unpack writes a release's sources into a new folder in dir, and returns that folder. checkout is the root
// of a clone.
func (r Release) Unpack(checkout, dir string) (string, error) {
	archive := filepath.Join(dir, r.Name+".tar")

	said, err := exec.Command("git", "-C", checkout, "archive", "--prefix", r.Name+"/", "-o", archive, r.Commit).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("release %s is built from commit %.7s; if this checkout lacks it, "+
			"use a full clone, or run \"git fetch --unshallow\" in a shallow one\n%w: %s", r.Name, r.Commit, err, said)
	}

	said, err = exec.Command("tar", "-C", dir, "-xf", archive).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("unpack release %s: %w: %s", r.Name, err, said)
	}
	return filepath.Join(dir, r.Name), nil
}
