package configs

import (
	"slices"
	"strings"
	"testing"
)

func TestSuperUsers(t *testing.T) {
	s, err := NewBroker(map[string]string{"super.users": " User:a; User:CN=b,O=c;"})
	if err != nil || !slices.Equal(s.SuperUsers(), []string{"User:a", "User:CN=b,O=c"}) || s.AllowsIfNoACL() {
		t.Fatalf("%v, %+v", err, s)
	}
	for value, want := range map[string]string{"admin": "want User:NAME", "User: a": "want User:NAME", "User:a, User:b": "by semicolons", "User:*": "name each"} {
		if _, err := NewBroker(map[string]string{"super.users": value}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", value, err, want)
		}
	}
}

func FuzzSuperUsers(f *testing.F) {
	f.Add("User:a;User:CN=b,O=c")
	f.Add(";; User:\x00")
	f.Fuzz(func(t *testing.T, value string) {
		if checkSuperUsers(value) == nil && slices.ContainsFunc(splitSuperUsers(value), func(p string) bool { return len(p) <= len("User:") || p == "User:*" }) {
			t.Errorf("%q is accepted", value)
		}
	})
}
