package faults

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/stories/story"
)

func mustChoose(t *testing.T, ids string) []Fault {
	t.Helper()

	chosen, err := Choose(ids)
	if err != nil {
		t.Fatal(err)
	}
	return chosen
}

func allFaults(t *testing.T) []Fault {
	t.Helper()

	all, err := All()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var idsInText = regexp.MustCompile(`\b([A-Z])(\d+)(?: to [A-Z](\d+))?\b`)

// idsIn spells out the ids of a text such as "D1, D5 to D7".
func idsIn(text string) []string {
	var ids []string
	for _, match := range idsInText.FindAllStringSubmatch(text, -1) {
		first, _ := strconv.Atoi(match[2])
		last, _ := strconv.Atoi(match[3]) // It is 0 unless this is a range.
		for n := first; n <= max(first, last); n++ {
			ids = append(ids, fmt.Sprint(match[1], n))
		}
	}
	return ids
}

func TestEachIDHasAStoryOrAnotherTest(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/internals/fault-tests.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Fault ids\n")
	section, _, _ = strings.Cut(section, "\n## ")
	catalog, table, _ := strings.Cut(section, "\n| Ids |")

	var covered []string
	for _, fault := range allFaults(t) {
		covered = append(covered, fault.ID)
	}
	for row := range strings.Lines(table) {
		cells := strings.Split(row, "|")
		if len(cells) == 5 && strings.Contains(cells[3], "`") {
			covered = append(covered, idsIn(cells[1])...)
		}
	}

	ids := idsIn(catalog)
	for _, id := range ids {
		if !slices.Contains(covered, id) {
			t.Errorf("%s has no story, and no row of the table names its test", id)
		}
	}
	for i, id := range covered {
		if !slices.Contains(ids, id) || slices.Contains(covered[:i], id) {
			t.Errorf("%s is not among the page's ids, or is there twice", id)
		}
	}
}

func TestStoriesHaveBothLoadsAndSurviveParsing(t *testing.T) {
	for _, fault := range allFaults(t) {
		if !fault.Story.Has(story.StartRecords) || !fault.Story.Has(story.StartTransactions, story.StartFavoring) {
			t.Errorf("%s lacks a load", fault.Name)
		}

		again, err := story.Parse(fault.Story.String())
		if err != nil || again.String() != fault.Story.String() {
			t.Errorf("%s changes when it is written and read: %v", fault.Name, err)
		}
	}
}

func TestLongStoriesMustBeNamed(t *testing.T) {
	if slices.ContainsFunc(mustChoose(t, ""), func(f Fault) bool { return f.IsLong }) {
		t.Error("a full run has a long story")
	}

	named := mustChoose(t, "f3, N1")
	if len(named) != 2 || !named[0].IsLong || named[1].Name != "N1-isolated-leader" {
		t.Errorf("F3 and N1 give %d stories, or the wrong ones", len(named))
	}

	_, err := Choose("C2,X1")
	if err == nil || !strings.Contains(err.Error(), `"X1" has no story`) {
		t.Errorf("an unknown id gives the error %v", err)
	}
}
