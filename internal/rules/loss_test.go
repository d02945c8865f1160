package rules

import (
	"fmt"
	"strings"
	"testing"
)

func TestLossNotices(t *testing.T) {
	for _, c := range []struct {
		loss Loss
		want string
	}{
		{Loss{Missed: Missed("g", 2, 5)}, "has missed up to 3 deleted records"},
		{Loss{Missed: Missed("g", 6, 5)}, "[]"},
		{Loss{Missed: Missed("g", -1, 5)}, "[]"},
		{Loss{Missed: Missed(RedriveGroupPrefix+"dead", 2, 5)}, "[]"},
		{Loss{Dead: 1}, "has 1 dead record see where they go"},
		{Loss{Dead: 3, LettersKnown: true}, "has given up 3 dead records"},
		{Loss{Dead: 3, LettersKnown: true, LetterTopic: "dead", Letters: 2}, "has 2 dead records mend the cause"},
		{Loss{Dead: 3, LettersKnown: true, LetterTopic: "dead"}, "[]"},
	} {
		if got := fmt.Sprint(c.loss.Notices("g")); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s, want %s", c.loss, got, c.want)
		}
	}
}
