package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestGenerateHelm(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "charts", "millrace")
	says(t, "generate helm", app.ExitUsage, "a directory for the chart")
	says(t, "generate helm "+dir, app.ExitOK, "helm install log "+dir)
	for _, name := range []string{"Chart.yaml", "values.schema.json", "templates/_broker.tpl"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}

	says(t, "generate helm "+dir, app.ExitError, "nothing is overwritten", "remove it first")
	says(t, "generate helm "+dir+"/Chart.yaml", app.ExitError, "name a new directory")
}

func TestSecurityInitForKubernetes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "secure")
	for args, want := range map[string]string{
		"DIR --kubernetes log":                            "needs --namespace",
		"DIR m1 --namespace events":                       "needs --kubernetes",
		"--kubernetes log -n events":                      "takes a directory",
		"DIR m1 --kubernetes log -n events":               "no host",
		"DIR --kubernetes log -n events --port 9093":      "leave --port out",
		"DIR --kubernetes log -n events --existing":       "leave --existing out",
		"DIR --kubernetes my.log -n events":               `release "my.log"`,
		"DIR --kubernetes log -n Events":                  `namespace "Events"`,
		"DIR --kubernetes log -n events --extra-host a:1": `host "a:1"`,
	} {
		says(t, "security init "+strings.ReplaceAll(args, "DIR", dir), app.ExitUsage, want)
	}

	initialize := "security init " + dir + " --kubernetes log --namespace events"
	apply := "kubectl apply -f " + dir + "/secrets.yaml"
	says(t, initialize, app.ExitOK, apply, "log.events.svc:9092")
	says(t, initialize, app.ExitError, "nothing is overwritten", apply)
	says(t, "security cert renew "+dir, app.ExitOK, "renewed 1 certificate", apply)
	says(t, "security cert renew "+dir+" node-1", app.ExitError, "one certificate for all brokers")
	says(t, "security cert node "+dir+" m4", app.ExitError, "raise its value replicas")
}
