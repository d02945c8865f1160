package apply_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/client/millracetest"
)

func TestExportHasTheUsersTopicsWithUnderscores(t *testing.T) {
	t.Parallel()
	sh := newShell(t, millracetest.Start(t))
	sh.on("apply", "topics: {__mine: {partitions: 1}, gone: {partitions: 1, schedule: true}}").exits(0)
	sh.on("apply", "topics: {gone: {absent: true}}", "-y").exits(0)
	sh.run("topic", "create", "__connectors", "__connectors.shop", "__millrace_mirror", "-p", "1").exits(0)

	exported := sh.run("export").exits(0, "__mine:", "lacks topic __scheduled.gone").out
	if strings.Contains(exported, "__connectors") || strings.Contains(exported, "__millrace_mirror") {
		t.Errorf("the file has internal topics:\n%s", exported)
	}
	sh.on("diff", exported).isSilent()
	sh.run("export", "--topics", "__mine").exits(0, "__mine:")
}

func TestApplyNamesTheSettingsThatAreNotInForce(t *testing.T) {
	t.Parallel()
	sh := newShell(t, millracetest.Start(t))

	sh.on("apply", "topics: {a: {config: {min.insync.replicas: 2}}, b: {config: {min.insync.replicas: 2}}}").
		exits(0, "topic a and 1 more: min.insync.replicas=2 is stored, but 1 is in force")
	sh.on("apply", "topics: {b: {config: {preallocate: true}}}").
		exits(0, "topic b: preallocate=true is stored, but has no effect")
}
