package deadletter

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/rules"
)

// limitedStore is a coordinator of one partition's offsets, with an offset.metadata.max.bytes.
type limitedStore struct {
	limit  int
	groups map[string]Offset
	// failAtPage, unless it is 0, is a page whose commit fails.
	failAtPage int
}

var errCoordinatorAway = errors.New("the coordinator is away")

func (s *limitedStore) put(group string, o Offset) error {
	if len(o.Metadata) > s.limit {
		return kerr.OffsetMetadataTooLarge
	}
	s.groups[group] = o
	return nil
}

func (s *limitedStore) Commit(_ context.Context, offsets map[int32]Offset) error {
	return s.put(rules.RedriveGroup("dead"), offsets[0])
}

func (s *limitedStore) CommitPage(_ context.Context, page int, offsets map[int32]Offset) error {
	if page == s.failAtPage {
		return errCoordinatorAway
	}
	return s.put(rules.RedrivePageGroup("dead", page), offsets[0])
}

func (s *limitedStore) load(t *testing.T) Progress {
	t.Helper()
	fetch := func(group string) (map[int32]Offset, error) { return map[int32]Offset{0: s.groups[group]}, nil }
	all, err := Load("dead", map[int32]Offset{0: s.groups[rules.RedriveGroup("dead")]}, fetch)
	if err != nil {
		t.Fatal(err)
	}
	return all[0]
}

// redrive stores that a selection has sent its letters before end, and that the one at left stays.
func (s *limitedStore) redrive(t *testing.T, selection Selection, end, left int64) error {
	span := &Span{Progress: s.load(t), End: end}
	if err := Begin(t.Context(), s, selection, map[int32]*Span{0: span}); err != nil {
		return err
	}
	next := span.Progress.After(selection, end, left)
	return s.put(rules.RedriveGroup("dead"), Offset{At: next.Offset, Metadata: next.Metadata()})
}

func TestProgressHoldsAnyNumberOfGroups(t *testing.T) {
	for limit, groups := range map[int]int{4096: 200, 600: 40} {
		store := &limitedStore{limit: limit, groups: map[string]Offset{}}
		random := rand.New(rand.NewPCG(1, 2))
		sentUntil := map[string]int64{"never": 0}

		// The letter at offset 0 is of a group that nobody redrives, so every pass stays.
		for run := range 3 * groups {
			group, end := fmt.Sprint("billing-service-", random.IntN(groups)), int64(run*run+1)
			store.failAtPage = random.IntN(8)
			err := store.redrive(t, Selection{Group: group}, end, 0)
			if err == nil {
				sentUntil[group] = end
			} else if !errors.Is(err, errCoordinatorAway) {
				t.Fatalf("limit %d, run %d: %v", limit, run, err)
			}
		}

		progress := store.load(t)
		for group, want := range sentUntil {
			if got, exact := progress.Next(group); got != want || !exact {
				t.Errorf("limit %d: group %s goes on at %d, want %d", limit, group, got, want)
			}
		}
		if progress.Pages < 2 || len(progress.Paged) > groups {
			t.Errorf("limit %d: %d pages hold %d passes of %d groups", limit, progress.Pages, len(progress.Paged), groups)
		}

		const end = 1 << 30
		err := store.redrive(t, Selection{}, end, end)
		if got := store.groups[rules.RedriveGroup("dead")]; err != nil || got != (Offset{At: end}) {
			t.Errorf("limit %d: a run without a selection leaves %+v (%v)", limit, got, err)
		}
	}
}

func TestAWholeGroupReplacesItsFilters(t *testing.T) {
	filtered := Selection{Group: "a", Filter: "true"}
	ofOther := Selection{Group: "b", Filter: "true"}
	progress := Progress{}.After(filtered, 5, 0).After(ofOther, 5, 0)

	if partly := progress.After(Selection{Group: "a"}, 4, 0); len(partly.Passes) != 3 {
		t.Errorf("a run that ends before the filter's leaves %+v", partly.Passes)
	}

	whole := progress.After(Selection{Group: "a"}, 5, 0)
	if len(whole.Passes) != 2 || whole.Passes[0].Selection != ofOther {
		t.Errorf("a run that ends with the filter's leaves %+v", whole.Passes)
	}
}

func TestAFilterThatIsTooLongWritesNoPage(t *testing.T) {
	store := &limitedStore{limit: 4096, groups: map[string]Offset{}}
	err := store.redrive(t, Selection{Group: "a", Filter: strings.Repeat("x", 5000)}, 1, 0)
	if !errors.Is(err, kerr.OffsetMetadataTooLarge) || len(store.groups) > 0 {
		t.Errorf("got %v, and %d groups", err, len(store.groups))
	}
}
