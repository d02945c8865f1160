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
	for _, name := range []string{"log-0", "log-1", "log-2"} {
		node.hold(namespace+"/"+name, true)
	}

	r.createSecrets("secure")
	r.must(r.tryDeploy(""))
	return r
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

	r.must(r.tryDeploy("--reuse-values --set allowScaleDownTo=3"))
	r.wantRefusal("--reuse-values --set replicas=1", "allowScaleDownTo is 3")
	r.wantRefusal("--reuse-values --set replicas=1,allowScaleDownTo=0", "from 3 to 1")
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
