package durability

import "testing"

// contentOf makes a replica's content from an offset on: a capital letter is a batch of one
// record, a small one an internal frame.
func contentOf(begin int64, frames string) *Content {
	c := &Content{Begin: begin, End: begin}
	for _, letter := range frames {
		base := c.End
		if letter < 'a' {
			c.End++
		}
		c.frames = append(c.frames, frameSum{base: base, next: c.End, sum: uint64(letter)})
	}
	return c
}

func TestOnlyWhatIsTrimmedMayDiffer(t *testing.T) {
	for name, c := range map[string]struct {
		one, other *Content
		differ     bool
	}{
		"equal":                           {contentOf(0, "aAbB"), contentOf(0, "aAbB"), false},
		"one has trimmed":                 {contentOf(0, "aAbcB"), contentOf(1, "cB"), false},
		"rolled between internal frames":  {contentOf(1, "bcB"), contentOf(1, "cB"), false},
		"rolled before and after them":    {contentOf(1, "bcB"), contentOf(1, "B"), false},
		"another frame before the record": {contentOf(1, "bcB"), contentOf(1, "bB"), true},
		"a frame lacks without a trim":    {contentOf(0, "abA"), contentOf(0, "bA"), true},
		"a frame lacks behind the record": {contentOf(1, "bBcC"), contentOf(1, "bBC"), true},
		"the end lacks":                   {contentOf(0, "ABC"), contentOf(1, "B"), true},
		"all lacks":                       {contentOf(0, "AB"), contentOf(1, ""), true},
	} {
		for _, said := range []string{c.one.Differs(c.other), c.other.Differs(c.one)} {
			if (said != "") != c.differ {
				t.Errorf("%s: got %q, want a difference: %v", name, said, c.differ)
			}
		}
	}
}
