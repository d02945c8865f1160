package app

import (
	"strings"
	"testing"
)

func TestCount(t *testing.T) {
	got := strings.Join([]string{Count(1, "entry"), Count(2, "entry"), Count(0, "key"), Count(int64(3), "batch"), Count(2, "address"), Count(2, "epoch")}, ", ")
	if want := "1 entry, 2 entries, 0 keys, 3 batches, 2 addresses, 2 epochs"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
