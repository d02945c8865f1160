package recordfilter

import (
	"strings"
	"testing"
	"time"
)

func TestRestricted(t *testing.T) {
	for source, accepted := range map[string]bool{
		`value.id == 18446744073709551615 && lower(key) in ["a"]`: true, `timestamp > now() - duration("1h") || value?.a contains "x"`: true,
		`key matches "a"`: false, `key not matches "a"`: false, `1 in 1..9`: false, `key + key == ""`: false, `let a = key; a == ""`: false,
		`all(value, # > 1)`: false, `repeat(key, 9) == ""`: false, `timestamp.Format(key) == ""`: false,
		strings.Repeat(`len(key) > 1 && `, 9) + "true": false, strings.Repeat(" ", 1024) + "true": false,
	} {
		if _, err := CompileRestricted(source, time.Now); accepted != (err == nil) {
			t.Errorf("%s: %v", source, err)
		}
	}
}
