package server

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStatusRequestsShareOneCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared sharedCounts
		counted := 0
		slow := func() statusCounts {
			time.Sleep(offsetCountTime)
			counted++
			return statusCounts{groups: counted}
		}
		for range 100 {
			if got := shared.get(slow); got.groups != 1 {
				t.Fatalf("requests in a row made the broker count %d times", got.groups)
			}
		}
		time.Sleep(countReuse * offsetCountTime)
		if got := shared.get(slow); got.groups != 2 {
			t.Errorf("a later request got count %d, want a new one", got.groups)
		}
	})
}
