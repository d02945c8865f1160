package schema

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// subjectSettings is a registry with the settings of the subject s, in which some writes fail.
type subjectSettings struct {
	own schemas.Settings
	// refused and unanswered have the numbers of writes, from 1. An unanswered one is carried out.
	refused, unanswered []int
	writes              int
}

func (s *subjectSettings) send(_ context.Context, r schemas.Request) (schemas.Response, error) {
	if r.Method == http.MethodGet {
		return s.read(r), nil
	}

	s.writes++
	if slices.Contains(s.refused, s.writes) {
		return schemas.Response{Status: http.StatusForbidden, Body: []byte(`{"error_code":403,"message":"denied"}`)}, nil
	}

	var asked schemas.Config
	if r.Method == http.MethodDelete {
		s.own = nil
	} else if err := json.Unmarshal(r.Body, &asked); err != nil {
		return schemas.Response{}, err
	}
	s.own = s.own.With(asked.Supported())

	if slices.Contains(s.unanswered, s.writes) {
		return schemas.Response{}, errors.New("no response")
	}
	return schemas.Response{Status: http.StatusOK, Body: []byte("{}")}, nil
}

// read answers as our registry does, whose config has a level even if the subject has none.
func (s *subjectSettings) read(r schemas.Request) schemas.Response {
	var response any = schemas.Config{Level: s.own.Effective(schemas.Compatibility, nil), Policy: s.own.Effective(schemas.Policy, nil)}
	if strings.HasPrefix(r.Target, schemas.DumpPath) {
		response = schemas.Dump{Settings: map[string]schemas.Settings{"s": s.own}}
	}

	body, _ := json.Marshal(response)
	return schemas.Response{Status: http.StatusOK, Body: body}
}

func TestAChangeOfSettingsIsWholeOrSaysWhatHolds(t *testing.T) {
	const level, policy = schemas.Compatibility, schemas.Policy
	full := schemas.Settings{level: "FULL"}
	lenient := schemas.Settings{policy: "LENIENT"}
	onlyLenient := schemas.Config{Compatibility: inherit, Policy: "LENIENT"}

	for name, row := range map[string]struct {
		registry  subjectSettings
		asked     schemas.Config
		want      schemas.Settings
		wantError string
	}{
		"nothing fails": {
			registry: subjectSettings{own: full}, asked: onlyLenient, want: lenient,
		},
		"without a level to remove, one write is enough": {
			registry: subjectSettings{own: schemas.Settings{policy: "STRICT"}, refused: []int{2}}, asked: onlyLenient, want: lenient,
		},
		"only the policy is removed": {
			registry: subjectSettings{own: full.With(lenient)}, asked: schemas.Config{Policy: inherit}, want: full,
		},
		"the policy goes with the level, and nothing else does": {
			registry: subjectSettings{own: schemas.Settings{level: "FULL", policy: "LENIENT", schemas.Normalize: "true"}},
			asked:    schemas.Config{Compatibility: inherit}, want: schemas.Settings{schemas.Normalize: "true"},
		},
		"the removal is refused": {
			registry: subjectSettings{own: full, refused: []int{1}}, asked: onlyLenient, want: full, wantError: "denied",
		},
		"the removal has no response": {
			registry: subjectSettings{own: full, unanswered: []int{1}}, asked: onlyLenient, want: full, wantError: "were set again",
		},
		"the new policy has no response": {
			registry: subjectSettings{own: full, unanswered: []int{2}}, asked: onlyLenient, want: full, wantError: "were set again",
		},
		"all after the removal is refused": {
			registry: subjectSettings{own: full, refused: []int{2, 3, 4}}, asked: onlyLenient,
			wantError: "half done, so check the settings, which were compatibility=FULL",
		},
		"the mode is refused after the level": {
			registry: subjectSettings{refused: []int{2}}, asked: schemas.Config{Compatibility: "FULL", Mode: "READONLY"},
			want: full, wantError: "the compatibility is set as asked, but not the mode",
		},
	} {
		steps, err := configSteps(row.asked)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}

		err = applySteps(t.Context(), row.registry.send, "s", steps)
		if (err == nil) != (row.wantError == "") || !strings.Contains(fmt.Sprint(err), row.wantError) {
			t.Errorf("%s: got the error %v, want %q", name, err, row.wantError)
		}
		if !maps.Equal(row.registry.own, row.want) {
			t.Errorf("%s: the subject has %v, want %v", name, row.registry.own, row.want)
		}
	}
}
