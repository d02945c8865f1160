package rules

import (
	"errors"
	"slices"
	"testing"
)

func TestTopicGlobs(t *testing.T) {
	topics := []string{"shop.b", "shop.a", "_own", "__internal"}
	for list, want := range map[string][]string{
		"":              {"_own", "shop.a", "shop.b"},
		"*":             {"_own", "shop.a", "shop.b"},
		"shop.*,shop.a": {"shop.a", "shop.b"},
		"__* shop.[b]":  {"__internal", "shop.b"},
	} {
		globs, err := ParseTopicGlobs([]string{list})
		if err != nil {
			t.Fatal(err)
		}

		got, err := globs.Select(topics)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q selects %v, %v; want %v", list, got, err, want)
		}
	}

	_, err := TopicGlobs{"shop.*", "shop"}.Select(topics)
	if unmatched, ok := errors.AsType[*UnmatchedGlobError](err); !ok || unmatched.Glob != "shop" {
		t.Errorf("got %v, want that shop matches nothing", err)
	}
}
