package server

import (
	"fmt"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// auditWarnings returns what "cluster health" and "doctor" say about the audit.
func (b *Broker) auditWarnings() []tags.Warning {
	stats := b.api.Audit().Stats()
	if stats.Problem == "" {
		return nil
	}
	return []tags.Warning{{Name: "audit", Message: "no audit record can be written: " + stats.Problem,
		Hint: fmt.Sprintf("events wait in the broker's memory until that is corrected; %d were dropped", stats.Dropped)}}
}
