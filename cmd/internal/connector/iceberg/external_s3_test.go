//go:build external && s3 && unix

package iceberg_test

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/tests3"
)

func TestS3(t *testing.T) {
	t.Parallel()
	l := newLake(t, tests3.Start(t))

	t.Run("Tables", func(t *testing.T) {
		t.Parallel()
		l.runScenarios(t)
	})
	t.Run("Campaign", func(t *testing.T) {
		t.Parallel()
		l.runCampaign(t, everyFault)
	})
}
