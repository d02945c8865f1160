package api

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// checkResumption rejects edits that would resume a schedule by deleting the key of its pause. Tools delete
// the keys that they do not know, and a delivery cannot be taken back.
func checkResumption(view *metadata.View, t *metadata.Topic, edited map[string]string) *apierror.Error {
	_, hasKey := edited[protocol.SchedulePausedKey]
	if hasKey || !protocol.IsTrue(t.Configs, protocol.SchedulePausedKey) {
		return nil
	}
	if view.Level() < metadata.SafeDefaultsLevel {
		// Below this level, the command may delete the key, and must work until the upgrade is final.
		return nil
	}

	target, _ := protocol.ScheduleTarget(t.Name)
	return apierror.New(kerr.InvalidConfig, protocol.SchedulePausedKey+" holds back due records, so leave the key alone; "+
		"to deliver them, set it to false, or run with a millrace as new as the brokers: millrace schedule enable "+target)
}
