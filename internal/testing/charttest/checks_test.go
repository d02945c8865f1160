//go:build chart && linux

package charttest

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// newHeldRelease installs a release of three brokers whose pods never start, which is enough for the
// checks that only read Kubernetes' objects.
func newHeldRelease(t *testing.T, namespace string) *release {
	r := newRelease(t, namespace)
	r.holdBrokers(3)

	r.createSecrets("secure")
	r.must(r.tryDeploy(""))
	return r
}

// holdBrokers keeps the pods of the first count brokers from starting.
func (r *release) holdBrokers(count int) {
	for index := range count {
		node.hold(fmt.Sprintf("%s/log-%d", r.namespace, index), true)
	}
}

func TestRenamingIsRefused(t *testing.T) {
	r := newHeldRelease(t, "rename")
	r.wantRefusal("--set fullnameOverride=kafka", "new, empty volumes", "fullnameOverride=log")

	// Another release in the namespace is not a renaming.
	r.helm("install second ./chart --dry-run=server --set security.enabled=false,image.repository=" + repository)
}

func TestPermissionsDoNotCarryOver(t *testing.T) {
	r := newHeldRelease(t, "permissions")

	r.must(r.tryDeploy("--set config.num.partitions=2,allowUnreadyRestartAtRevision=2"))
	r.wantRefusal("--reuse-values --set config.num.partitions=3", "no broker is ready")

	r.must(r.tryDeploy("--reuse-values --set allowScaleDown=3"))
	r.wantRefusal("--reuse-values --set replicas=1", "allowScaleDown is 3")
	r.wantRefusal("--reuse-values --set replicas=1,allowScaleDown=false", "from 3 to 1")
}

func TestAllowScaleDown(t *testing.T) {
	withEachHelm(t, "lower", func(t *testing.T, r *release) {
		r.holdBrokers(7)
		r.must(r.tryDeploy("--set replicas=7,security.enabled=false,updateStrategy=OnDelete"))
		r.kubectl("wait --for=create pvc/data-log-6 --timeout=2m")
		r.wantRefusal("--reuse-values --set replicas=6", "from 7 to 6", "cluster decommission")

		// True allows one broker in an upgrade, also when it is left from an earlier one.
		r.wantRefusal("--reuse-values --set replicas=5,allowScaleDown=true", "from 7 to 5", "allowScaleDown=5")
		notes := r.must(r.tryDeploy("--reuse-values --set replicas=6,allowScaleDown=true"))
		wantText(t, notes, "lets every upgrade remove a broker")
		r.wantRefusal("--reuse-values --set replicas=1", "from 6 to 1")

		// A number allows exactly that many. Helm reads a file's number as a float.
		r.write("four.yaml", "allowScaleDown: 4")
		r.wantRefusal("--reuse-values -f four.yaml --set replicas=3", "allowScaleDown is 4")
		r.wantRefusal("--reuse-values -f four.yaml --set replicas=5", "allowScaleDown is 4")
		r.must(r.tryDeploy("--reuse-values -f four.yaml --set replicas=4"))

		// Without a StatefulSet, the seven claims tell how many brokers there were.
		r.kubectl("delete statefulset log --cascade=foreground")
		r.wantRefusal("--reuse-values --set replicas=5,allowScaleDown=true", "data-log-6")
		r.must(r.tryDeploy("--reuse-values --set replicas=6,allowScaleDown=true"))
	})
}

func TestSecretsNeedTheirKeys(t *testing.T) {
	withEachHelm(t, "keys", func(t *testing.T, r *release) {
		r.createSecrets("secure")
		r.kubectl("create secret generic partial --from-literal=tls.crt=a --from-literal=tls.key=b --from-literal=password=c")
		r.kubectl("create secret generic empty")

		r.wantRefusal("--set security.tlsSecret=partial", "partial has no ca.crt")
		r.wantRefusal("--set security.adminSecret=partial", "partial has no admin.user")
		r.wantRefusal("--set security.tlsSecret=empty", "empty has no tls.crt")

		// Something else may create a Secret later.
		r.must(r.tryDeploy("--dry-run=server --set security.tlsSecret=later"))
	})
}

func TestAnotherSecretNeedsTheSameCAs(t *testing.T) {
	r := newHeldRelease(t, "ca")
	r.millrace("security init other --kubernetes other --namespace ca")
	r.kubectl("apply -f other/secrets.yaml")

	const flags = "--set security.tlsSecret=other-tls,updateStrategy=OnDelete"
	r.wantRefusal(flags, "log-tls and other-tls have different CAs")

	r.trust("other-tls", "other/ca.crt", "secure/ca.crt")
	r.wantRefusal(flags, "different CAs")

	r.trust("log-tls", "secure/ca.crt", "other/ca.crt")
	r.must(r.tryDeploy(flags))
}

// trust replaces a Secret's ca.crt with the certificates in these files.
func (r *release) trust(secret string, files ...string) {
	r.t.Helper()
	var bundle []byte
	for _, name := range files {
		ca, err := os.ReadFile(filepath.Join(r.dir, name))
		r.must("", err)
		bundle = append(bundle, ca...)
	}

	r.write("trust.yaml", fmt.Sprintf("data: {ca.crt: %q}", base64.StdEncoding.EncodeToString(bundle)))
	r.kubectl("patch secret " + secret + " --patch-file trust.yaml")
}
