//go:build !unix

package records

import "os"

// readerGone cannot tell on this system, where the next write finds a closed pipe.
func readerGone(*os.File) bool { return false }
