package audit

import (
	"strconv"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/server/internal/network"
)

// SchemaChange records a change of the schema registry. subject is empty for its global settings.
func (l *Log) SchemaChange(s *network.Session, operation, subject string, failure *schemas.Error, details []string) {
	if l == nil {
		return
	}
	e := event{facts: facts{Type: typeChange, Outcome: succeeded, Operation: operation, ResourceType: "subject", Resource: subject}, Details: details}
	if subject == "" {
		e.ResourceType = onCluster
	}
	if failure != nil {
		if e.Outcome, e.Reason = failed, strconv.Itoa(failure.Code); failure.Code == schemas.Denied {
			e.Outcome = denied
		} else if failure.Code == schemas.Unavailable && details != nil {
			e.Outcome = unknown
		}
	}
	e.from(s.Principal, s.Listener, s.RemoteAddr)
	l.record(e)
}
