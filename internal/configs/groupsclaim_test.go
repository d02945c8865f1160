package configs

import "testing"

func TestGroupsClaimIsOnePlainName(t *testing.T) {
	for value, isValid := range map[string]bool{"https://example.com/groups": true, "$.groups": false, "groups,roles": false} {
		if err := checkGroupsClaim(value); (err == nil) != isValid {
			t.Errorf("%s: got %v, want valid=%v", value, err, isValid)
		}
	}
}
