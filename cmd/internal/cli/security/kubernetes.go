package security

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/server/security"
)

const kubernetesExample = "such as: millrace security init secure --kubernetes log --namespace events"

// checkKubernetesUsage rejects a command line of security init --kubernetes that lacks something, or
// has something that would have no effect.
func checkKubernetesUsage(cmd *cobra.Command, args []string) error {
	flags := cmd.Flags()
	switch {
	case !flags.Changed("kubernetes"):
		return app.Usagef("--namespace needs --kubernetes, with the name of the Helm release").WithHint(kubernetesExample)
	case !flags.Changed("namespace"):
		return app.Usagef("--kubernetes needs --namespace, which is part of the names in the certificate").WithHint(kubernetesExample)
	case len(args) != 1 || args[0] == "":
		return app.Usagef("--kubernetes takes a directory and no host, since one certificate serves all pods").WithHint(kubernetesExample)
	}

	for _, name := range []string{"port", "data-dir", "client-certs", "existing"} {
		if flags.Changed(name) {
			return app.Usagef("--%s does not go with --kubernetes, where the chart configures the brokers", name).WithHint("leave --" + name + " out")
		}
	}
	return nil
}

// initKubernetes is security init --kubernetes.
func initKubernetes(a *app.App, dir security.Dir, release security.Release) error {
	if err := release.Check(); err != nil {
		return app.Usagef("%s", err)
	}
	if err := dir.InitKubernetes(release); err != nil {
		return explainInit(dir, err)
	}

	view := struct {
		Directory string               `json:"directory"`
		CA        string               `json:"ca"`
		Secrets   string               `json:"secrets"`
		Bootstrap string               `json:"bootstrap"`
		User      string               `json:"user"`
		Admin     security.ClientFiles `json:"client_files"`
	}{string(dir), dir.CAFile(), dir.SecretsFile(), release.Address(), security.Admin, dir.AdminFiles()}

	return a.Print(view, func(w io.Writer) {
		fmt.Fprintf(w, "wrote %s: a CA, the Secrets %s-tls and %[2]s-admin, and the superuser %s\n\n", dir, release.Name, view.User)
		fmt.Fprintf(w, "Keep %s to yourself: it has the password, and the key that renews the certificate.\n\n", filepath.Clean(view.Directory))

		fmt.Fprintf(w, "1. Create the Secrets, in the namespace %s, which must exist:\n\n", release.Namespace)
		fmt.Fprintf(w, "   kubectl apply -f %s\n\n", app.ShellWord(view.Secrets))

		fmt.Fprint(w, "2. Install the chart of \"millrace generate helm chart\" under this name:\n\n")
		fmt.Fprintf(w, "   helm install %s ./chart -n %s --wait --set image.repository=REGISTRY/millrace\n\n", release.Name, release.Namespace)

		fmt.Fprintf(w, "3. Give each application a user, its rights, and %s. It bootstraps from %s:\n\n", view.CA, view.Bootstrap)
		inPod := fmt.Sprintf("kubectl exec %s-0 -n %s -- millrace", release.Name, release.Namespace)
		fmt.Fprintf(w, "   %s user create billing\n", inPod)
		fmt.Fprintf(w, "   %s acl add billing --producer --topic orders\n", inPod)
	})
}
