package registry

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestChangedUnitIsRegisteredWithAWarning(t *testing.T) {
	timestamp := func(unit, doc string) string {
		return fmt.Sprintf(` {"schema":%q}`, `{"type":"long","logicalType":"timestamp-`+unit+`","note":"`+doc+`"}`)
	}
	const versions, warning = "/subjects/s/versions", "from timestamp-millis to timestamp-micros"
	const asking = versions + "?unchecked=true"

	for _, level := range []string{"NONE", "BACKWARD", "FULL_TRANSITIVE"} {
		r := newRig(t)
		r.want(`PUT /config {"compatibility":"`+level+`"}`, 0)
		transitive := level == "FULL_TRANSITIVE"

		for _, step := range []struct {
			request       string
			shown, logged bool
		}{
			{request: asking + timestamp("millis", "")},
			{request: "/schemas/dry-run" + asking + timestamp("micros", ""), shown: true},
			{request: "/compatibility" + asking + timestamp("micros", ""), shown: true},
			{request: versions + timestamp("micros", ""), logged: true},
			{request: asking + timestamp("micros", "")},
			{request: asking + timestamp("micros", "third"), shown: transitive, logged: transitive},
		} {
			var log strings.Builder
			r.deps.Logger = slog.New(slog.NewTextHandler(&log, nil))

			code, body := r.send("POST " + step.request)
			if code != 0 || strings.Contains(body, warning) != step.shown || strings.Contains(log.String(), warning) != step.logged {
				t.Errorf("under %s, %+v: the response is %s, and the log has %q", level, step, body, &log)
			}
		}
	}
}
