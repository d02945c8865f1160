package client

import (
	"runtime"
	"testing"
)

// TestDeliveries: a record is found for as long as the program keeps it, and others are forgotten.
func TestDeliveries(t *testing.T) {
	var d deliveries
	poll := func(first int64) []*Record {
		records := []*Record{{Offset: first}, {Offset: first + 1}, {Offset: first + 2}}
		d.add(records)
		return records
	}
	kept := poll(0)[2]
	*kept = Record{}
	for i := range int64(200) {
		poll(3 + 3*i)
		if i%20 == 0 {
			runtime.GC()
		}
	}
	if at, ok := d.find(kept); !ok || at.offset != 2 {
		t.Errorf("the kept record is at %d, %v", at.offset, ok)
	}
	if len(d.polls) > 100 {
		t.Errorf("%d polls are remembered", len(d.polls))
	}
	runtime.GC()
	var strangers [][]Record
	for range 1000 { // some get the addresses of freed records
		strangers = append(strangers, make([]Record, 3))
		if _, ok := d.find(&strangers[len(strangers)-1][1]); ok {
			t.Fatal("found a record that was never delivered")
		}
	}
}
