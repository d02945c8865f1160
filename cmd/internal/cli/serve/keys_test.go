package serve

import (
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestFlagsAgainstKeys(t *testing.T) {
	for _, row := range []struct {
		flag, key, value string
		rejected         bool
	}{
		{"--node-id=1", "node.id", "2", true},
		{"--node-id=1", "node.id", "1", false},
		{"--rack=a", "node.id", "2", false},
		{"--kafka-addr=127.0.0.1:9092", "listeners", "PLAINTEXT://:9092", true},
		{"--kafka-addr=127.0.0.1:9092", "listeners", "PLAINTEXT://127.0.0.1:9092", false},
	} {
		flags := NewServerCmd(&app.App{}).Flags()
		if err := flags.Parse([]string{row.flag}); err != nil {
			t.Fatal(err)
		}
		if err := checkFlagsAgainstKeys(flags, map[string]string{row.key: row.value}); (err != nil) != row.rejected {
			t.Errorf("%+v: %v", row, err)
		}
	}
}
