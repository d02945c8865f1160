package principals

import (
	"slices"
	"testing"
)

func TestTypedPrincipals(t *testing.T) {
	for text, want := range map[string]string{"a": "User:a", "a:b": "User:a:b", "group:a": "Group:a", "User:Group:a": "User:Group:a"} {
		if got := Parse(text); got != want {
			t.Errorf("%s is %s, want %s", text, got, want)
		}
	}
}

func TestListsOfGroups(t *testing.T) {
	want := []string{"CN=a,O=b", "Domain Users", "env=a", "team=b", "x"}
	for _, list := range []string{`x, Domain Users,"CN=a,O=b",x,"env=a",team=b`, JoinGroups(want)} {
		if got, err := SplitGroups(list); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v", list, got, err)
		}
	}

	for _, list := range []string{"a,,b", "a ,b", `"a`, "Group:a", "*", "team-*", "CN=a,O=b", "x,CN=a, CN=Users, DC=b"} {
		if got, err := SplitGroups(list); err == nil {
			t.Errorf("%s is read as %q", list, got)
		}
	}
}
