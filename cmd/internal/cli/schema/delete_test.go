package schema

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

func TestPermanentDeletionTakesOnlyWhatWasConfirmed(t *testing.T) {
	subject := deletionTarget{subject: "s", versions: []int32{1, 2}}
	version := deletionTarget{subject: "s", versions: []int32{2}, number: 2, id: 7}
	for name, row := range map[string]struct {
		confirmed deletionTarget
		answers   []string // to each look-up
		wantSent  []string
	}{
		"a new version during the question":  {subject, []string{"[1,2,3]"}, nil},
		"a new version between the steps":    {subject, []string{"[1,2]", "[1,2,3]"}, []string{"/subjects/s"}},
		"the number is another schema's now": {version, []string{`{"version":2,"id":8}`}, nil},
	} {
		var sent []string
		registry := func(_ context.Context, r schemas.Request) (schemas.Response, error) {
			if r.Method == http.MethodDelete {
				sent = append(sent, r.Target)
				return schemas.Response{Status: http.StatusOK, Body: []byte("[]")}, nil
			}
			answer := row.answers[len(sent)]
			return schemas.Response{Status: http.StatusOK, Body: []byte(answer)}, nil
		}

		o := deletion{permanent: true}
		err := o.carryOut(t.Context(), registry, row.confirmed)
		if !strings.Contains(fmt.Sprint(err), "has changed meanwhile") || !slices.Equal(sent, row.wantSent) {
			t.Errorf("%s: error %v after the deletions %q, want a refusal after %q", name, err, sent, row.wantSent)
		}
	}
}
