package recordfilter

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAMistakeHasTheReleasedType(t *testing.T) {
	_, err := Compile("key ==", time.Now)
	if mistake, ok := errors.AsType[*SyntaxError](err); !ok || mistake.Line != 1 {
		t.Errorf("got %#v, want a SyntaxError in line 1", err)
	}
}

func TestSelectorCountsFailures(t *testing.T) {
	filter, err := CompileRestricted("value.total > 1", time.Now)
	if err != nil {
		t.Fatal(err)
	}
	selector := Selector{Filter: filter}

	for value, want := range map[string]bool{`{"total":2}`: true, `{"total":1}`: false, `{}`: false, `{"other":2}`: false} {
		if got, _ := selector.Match(&kgo.Record{Value: []byte(value)}); got != want {
			t.Errorf("%s: matches is %v", value, got)
		}
	}
	if selector.Failures != 2 || selector.FirstFailure == nil {
		t.Errorf("it has %d failures, the first %v; want 2", selector.Failures, selector.FirstFailure)
	}
}
