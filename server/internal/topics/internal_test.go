package topics

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

func wantFailure(t *testing.T, got *apierror.Error, code *kerr.Error, phrase string) {
	t.Helper()
	if got == nil || got.Code != code.Code || !strings.Contains(got.Message, phrase) {
		t.Errorf("got %#v, want %s with %q", got, code.Message, phrase)
	}
}

func TestARowMakesAnInternalTopic(t *testing.T) {
	for name, i := range internals {
		t.Run(name, func(t *testing.T) {
			c, n := newCreator(t, 1, map[string]string{configs.AuditKey: "true", "millrace.max.topics": "1"})
			n.Topic(t, "fills-the-cluster", 1, nil)
			wantFailure(t, c.CheckReserved(name), kerr.InvalidRequest, "for "+i.createdFor)
			if _, f := c.Letters(t.Context(), strings.Replace(name, "_", ".", 1), "g", nil); f == nil || !strings.Contains(f.Message, name) {
				t.Errorf("a dead-letter topic whose name collides: %v", f)
			}
			topic, f := c.Ensure(t.Context(), i)
			if f != nil || !topic.Internal {
				t.Fatalf("%+v, %v", topic, f)
			}
			wantFailure(t, CheckDeletion(topic), kerr.InvalidTopicException, "it holds "+i.holds)
		})
	}
}

func TestAClientsTopicHasTheName(t *testing.T) {
	c, n := newCreator(t, 1, nil)
	n.Cluster.MustChange(&metadata.SetLevel{Level: metadata.NewestLevel})
	for i, want := range map[*Internal]struct{ kept, served bool }{
		Offsets: {kept: true, served: true}, Transactions: {served: true}, Audit: {kept: true},
	} {
		clients := n.Topic(t, i.name, 1, nil)
		_, f := c.Ensure(t.Context(), i)
		if _, kept := n.Cluster.View().Topic(clients.ID); kept != want.kept || (f == nil) != want.served {
			t.Errorf("%s: kept %t, failure %v; want %+v", i.name, kept, f, want)
		}
	}
}

func TestAClientNamesTheAuditsTopic(t *testing.T) {
	on, _ := newCreator(t, 1, map[string]string{configs.AuditKey: "true"})
	_, f := on.Automatic(t.Context(), Audit.name, nil)
	wantFailure(t, f, kerr.LeaderNotAvailable, "")
	off, _ := newCreator(t, 1, nil)
	if topic, f := off.Automatic(t.Context(), Audit.name, nil); f != nil || IsInternal(topic) {
		t.Errorf("with the audit off: %+v, %v", topic, f)
	}
}

func TestAFasterBrokerCausesNoWarning(t *testing.T) {
	c, n := newCreator(t, 1, nil)
	if c.warn(Offsets, apierror.New(kerr.LeaderNotAvailable, "")); strings.Contains(n.Log(), "level=WARN") {
		t.Error(n.Log())
	}
}
