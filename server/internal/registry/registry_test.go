package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// group is a metadata group of which the registry's broker may have a stale view.
type group struct {
	*metadata.State
	stale    *metadata.View
	noQuorum bool
	rival    func() // comes before the next command
}

func (g *group) View() *metadata.View { return cmp.Or(g.stale, g.State.View()) }

func (g *group) AwaitApplied(context.Context, uint64) {}

func (g *group) CaughtUp(context.Context) error {
	if g.noQuorum {
		return context.DeadlineExceeded
	}
	g.stale = nil
	return nil
}

func (g *group) Change(_ context.Context, cmd metadata.Command) (metadata.Result, error) {
	if rival := g.rival; rival != nil {
		g.rival = nil
		rival()
	}
	encoded, badCommand := metadata.EncodeCommand(metadata.Origin{}, cmd)
	result, err := g.Apply(g.State.View().Index()+1, encoded)
	return result, cmp.Or(badCommand, err, result.Err())
}

type rig struct {
	*testing.T
	*group
	*Registry
}

func newRig(t *testing.T) rig {
	g := &group{State: metadata.NewState()}
	_, badLevel := g.Change(t.Context(), &metadata.SetLevel{Level: metadata.MinLevel})
	settings, err := configs.NewBroker(map[string]string{configs.SchemasMaxBytesKey: "100000"})
	if err = cmp.Or(badLevel, err); err != nil {
		t.Fatal(err)
	}
	return rig{t, g, New(Deps{Meta: g, Logger: slog.New(slog.DiscardHandler), Configs: configs.NewLive(1, settings, g.View),
		Authorizer: acl.New(acl.Config{View: g.View, Mode: func() metadata.AuthorizerMode { return metadata.AuthorizerOff }})})}
}

// send takes "METHOD PATH BODY", and returns the error code, or 0.
func (r rig) send(line string) (int, string) {
	parts := append(strings.SplitN(line, " ", 3), "", "")
	caller := Caller{Refusal: func() string { return "" }, Audit: func(string, string, *schemas.Error, []string) {}}
	response := r.Serve(r.Context(), caller, schemas.Request{Method: parts[0], Target: parts[1], Body: []byte(parts[2])})
	var failure schemas.Error
	if response.Status != http.StatusOK && json.Unmarshal(response.Body, &failure) != nil {
		r.Fatalf("%s: %s", line, response.Body)
	}
	return failure.Code, string(response.Body)
}

func (r rig) want(line string, code int) {
	r.Helper()
	if got, body := r.send(line); got != code {
		r.Errorf("%.200s: %.300s, want %d", line, body, code)
	}
}

func enum(subject, symbols string) string {
	return fmt.Sprintf(`POST /subjects/%s/versions {"schema":%q}`, subject, `{"type":"enum","name":"E","symbols":["`+strings.ReplaceAll(symbols, " ", `","`)+`"]}`)
}

const referrer = `POST /subjects/r/versions {"schema":"[\"E\"]","references":[{"name":"E","subject":"s","version":1}]}`

func TestRivalBetweenCheckAndCommand(t *testing.T) {
	for _, row := range []struct {
		request, rivals string
		code            int
	}{
		{enum("s", "A B"), enum("s", "A C"), schemas.Incompatible},
		{enum("s", "A B"), enum("s", "A B"), 0},
		{enum("s", "A B"), `PUT /config {"compatibility":"FULL"}`, schemas.Incompatible},
		{enum("s", "A B"), `PUT /mode/s {"mode":"READONLY"}`, schemas.NotPermitted},
		{referrer, "DELETE /subjects/s", schemas.InvalidSchema},
		{referrer, "DELETE /subjects/s\nDELETE /subjects/s?permanent=true", schemas.InvalidSchema},
		{"DELETE /subjects/s", referrer, schemas.ReferenceExists},
	} {
		r := newRig(t)
		r.want(enum("s", "A"), 0)
		r.rival = func() {
			for line := range strings.SplitSeq(row.rivals, "\n") {
				r.want(line, 0)
			}
		}
		r.want(row.request, row.code)
	}
}

func TestStaleBrokerDeniesNoSchema(t *testing.T) {
	r := newRig(t)
	r.want(enum("s", "A"), 0)
	old := r.View()
	r.want(enum("n", "B"), 0)
	for _, request := range []string{"GET /schemas/ids/2", "GET /subjects/n/versions/latest", "GET /subjects", enum("n", "B")} {
		r.stale, r.noQuorum = old, true
		r.want(request, schemas.Unavailable)
		r.want("GET /schemas/ids/1", 0)
		r.want("GET /subjects/s/versions/latest", 0)
		r.want(enum("s", "A"), 0)
		r.noQuorum = false
		r.want(request, 0)
	}
	r.stale = old
	for _, missed := range []bool{true, false} {
		check := r.Check("n", &configs.Validation{Strategies: [2]string{schemas.Value: configs.ByTopicName}})
		if check.Visit(nil, schemas.AppendID(nil, 1), make([][]byte, 2)); check.Missed != missed || check.Rejects() != missed {
			t.Errorf("%+v", check)
		}
		r.want(enum("n-value", "A"), 0)
	}
}

func TestFullRegistryMakesRoom(t *testing.T) {
	r := newRig(t)
	large := func(subject string) string {
		return fmt.Sprintf(`POST /subjects/%s/versions {"schema":"{\"type\":\"int\",\"doc\":\"%s\"}"}`, subject, strings.Repeat(subject, 70_000))
	}
	r.want(large("a"), 0)
	r.checkSnapshot()
	r.want(large("b"), schemas.NotPermitted)
	r.want("DELETE /subjects/a", 0)
	r.want("DELETE /subjects/a?permanent=true", 0)
	r.want(large("b"), 0)
}

// checkSnapshot compares the registry with that of a broker that joins.
func (r rig) checkSnapshot() {
	var snapshot bytes.Buffer
	err := r.View().WriteSnapshot(&snapshot)
	joined, badSnapshot := metadata.ReadSnapshot(&snapshot)
	if err != nil || badSnapshot != nil {
		r.Fatal(err, badSnapshot)
	}
	show := func(state *metadata.Registry) string {
		all, _ := json.Marshal(slices.Collect(state.Schemas()))
		return fmt.Sprint(string(all), slices.Collect(state.Subjects()), state.Bytes(), state.LastID(), state.Revision())
	}
	if have, want := show(joined.Registry()), show(r.View().Registry()); have != want {
		r.Fatalf("%s\nwant %s", have, want)
	}
}

func FuzzRequests(f *testing.F) {
	steps := []string{enum("s", "A"), enum("s", "A B"), enum("r", "A"), referrer, "DELETE /subjects/s", "DELETE /subjects/r", "DELETE /subjects/s/versions/1",
		"DELETE /subjects/s?permanent=true", "DELETE /subjects/r?permanent=true", `PUT /config/r {"compatibility":"NONE"}`, "GET /schemas/dump", "GET /schemas?limit=1",
		`POST /schemas/dump {"subject":"s","version":2,"id":2,"schema":"\"int\"","deleted":true}`, `POST /schemas/dump {"subject":"s","version":1,"remove":true}`}
	random := rand.New(rand.NewPCG(1, 1))
	for range 30 {
		script := ""
		for range 40 {
			script += steps[random.IntN(len(steps))] + "\n"
		}
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script string) {
		r, meanings := newRig(t), map[int32][32]byte{}
		for line := range strings.SplitSeq(script, "\n") {
			r.send(line)
			for s := range r.View().Registry().Schemas() {
				if meanings[s.ID] = cmp.Or(meanings[s.ID], s.Identity); meanings[s.ID] != s.Identity {
					t.Fatalf("%s has changed id %d", line, s.ID)
				}
			}
			r.want("GET /schemas/dump", 0) // it follows each reference
		}
		r.checkSnapshot()
	})
}
