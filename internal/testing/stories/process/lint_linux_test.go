//go:build external

package process

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testing/testlake"
)

func TestExternalPythonPassesLinters(t *testing.T) {
	root := repositoryRoot(t)

	confluent, err := installClient(root, confluentKafka)
	must(t, err)
	must(t, testlake.LintPython(filepath.Join(root, driverSources), filepath.Join(confluent, "lib")))
}
