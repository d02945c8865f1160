//go:build tagged

package faulty

import "testing"

func TestFaults(t *testing.T) {
	usedByTheTest()
	t.Logf("%s") // printf
}
