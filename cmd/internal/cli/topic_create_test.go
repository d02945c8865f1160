package cli

import (
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestKeyThatAnExistingTopicLacks(t *testing.T) {
	must(t, "", "topic", "create", "mistyped")
	defer must(t, "", "topic", "delete", "mistyped", "-y")
	run(t, "", "topic", "create", "mistyped", "--if-not-exists", "-c", "retention.mss=1").expect(t, app.ExitOK, "has no retention.mss;")
}
