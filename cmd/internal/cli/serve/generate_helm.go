package serve

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/generate"
)

func newGenerateHelmCmd(a *app.App) *cobra.Command {
	return &cobra.Command{
		Use:   "helm DIR",
		Short: "Write a Helm chart into a new directory",
		Long: `Write a Helm chart into a new directory.

The chart runs a cluster with TLS, a login and ACLs, restarts its brokers one at a time, and can run "millrace apply" after each install and upgrade. Its values.yaml describes the values. It needs Kubernetes 1.28 or later, and an image in your registry.`,
		Example: `  millrace generate helm chart
  millrace generate helm charts/millrace --format json`,
		Args:              app.Exactly(1, "a directory for the chart"),
		ValidArgsFunction: app.CompleteDirs,
		RunE:              func(_ *cobra.Command, args []string) error { return writeChart(a, args[0]) },
	}
}

// writeChart writes the chart, and prints the steps that install it.
func writeChart(a *app.App, dir string) error {
	if dir == "" {
		return app.Usagef("the name of the directory is empty").WithHint("such as: millrace generate helm chart")
	}

	chart := generate.Chart{Version: a.Version}
	err := chart.Write(dir)
	if errors.Is(err, generate.ErrNotEmpty) {
		return app.Advise(err, "name a new directory; to replace an older chart, remove it first")
	}
	if err != nil {
		return app.Advise(err, "name a new directory that you can write")
	}

	view := struct {
		Directory string `json:"directory"`
		Version   string `json:"version"`
		ImageTag  string `json:"image_tag"`
	}{dir, chart.ChartVersion(), chart.ImageTag()}
	return a.Print(view, func(w io.Writer) {
		fmt.Fprintf(w, "wrote %s: the Helm chart for the image tag %s\n\n", dir, view.ImageTag)
		fmt.Fprint(w, "To install it as log in the namespace events:\n\n")
		fmt.Fprintln(w, "   millrace security init secure --kubernetes log --namespace events")
		fmt.Fprintln(w, "   kubectl apply -f secure/secrets.yaml")
		fmt.Fprintf(w, "   helm install log %s -n events --wait --set image.repository=REGISTRY/millrace\n", app.ShellWord(helmPath(dir)))
	})
}

// helmPath spells a directory so that Helm does not take it for REPOSITORY/CHART.
func helmPath(dir string) string {
	dir = filepath.Clean(dir)
	if dir == "." || !filepath.IsLocal(dir) {
		return dir
	}
	return "./" + filepath.ToSlash(dir)
}
