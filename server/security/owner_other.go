//go:build !unix

package security

import "io/fs"

// keepOwner has nothing to do where a file inherits its permissions from its directory.
func keepOwner(string, fs.FileInfo) {}
