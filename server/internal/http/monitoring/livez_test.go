package monitoring

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace/millrace/replication"
)

func TestLivezFailsOnlyIfARestartIsTheCure(t *testing.T) {
	for reason, want := range map[string]int{"": http.StatusOK, "restart this one": http.StatusServiceUnavailable} {
		s := &Server{config: Config{RestartReason: func() string { return reason }}}
		response := httptest.NewRecorder()

		s.livez(response, nil)

		if response.Code != want {
			t.Errorf("with the reason %q the status is %d, want %d", reason, response.Code, want)
		}
	}
}

// answeringDisks is a storage of which no disk hangs.
type answeringDisks struct{ Storage }

func (answeringDisks) HungDisks() []replication.HungDisk { return nil }

func TestBrokerBelowTheFloorLivesAndSaysWhyItIsNotReady(t *testing.T) {
	const reason = "the cluster is at level 9"
	s := &Server{config: Config{Storage: answeringDisks{}, BelowFloor: func() string { return reason }}}

	for _, route := range []string{"/readyz", "/readyz?verbose"} {
		response := httptest.NewRecorder()
		s.readyz(response, httptest.NewRequest(http.MethodGet, route, nil))
		if response.Code != http.StatusServiceUnavailable || !strings.Contains(response.Body.String(), reason) {
			t.Errorf("%s responds with %d: %s", route, response.Code, response.Body)
		}
	}

	response := httptest.NewRecorder()
	s.livez(response, nil)
	if response.Code != http.StatusOK {
		t.Errorf("/livez responds with %d", response.Code)
	}
}
