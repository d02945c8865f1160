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

func TestAStatefulSetThatIsBeingDeletedIsRefused(t *testing.T) {
	r := newHeldRelease(t, "deleting")

	// The finalizer stands in for pods that take their time to stop.
	r.kubectl(`patch statefulset log --patch {"metadata":{"finalizers":["millrace.test/held"]}}`)
	r.kubectl("delete statefulset log --wait=false")
	r.wantRefusal("--reuse-values", "is being deleted", "kubectl wait --for=delete statefulset/log")

	r.kubectl(`patch statefulset log --type=merge --patch {"metadata":{"finalizers":null}}`)
	r.kubectl("wait --for=delete statefulset/log --timeout " + patience.String())
	r.must(r.tryDeploy("--reuse-values"))
}

func TestScalingDownNeedsPermissionAndAnAnswer(t *testing.T) {
	withEachHelm(t, "lower", func(t *testing.T, r *release) {
		r.holdBrokers(4)
		r.must(r.tryDeploy("--set replicas=4,security.enabled=false"))
		r.kubectl("wait --for=create pvc/data-log-3 --timeout=2m")
		r.wantRefusal("--reuse-values --set replicas=3", "from 4 to 3", "cluster decommission 3")

		// No broker is there to confirm the decommissioning.
		r.wantRefusal("--reuse-values --set replicas=3,allowScaleDown=true", "log-preflight")

		// Without a StatefulSet, the claims tell how many brokers there were.
		r.kubectl("delete statefulset log --cascade=foreground")
		r.wantRefusal("--reuse-values --set replicas=3,allowScaleDown=true", "data-log-3")
	})
}

// deployerRole has the rights that the manual names.
const deployerRole = `create role deployer --verb=get,list,watch,create,update,patch,delete
	--resource=statefulsets,services,poddisruptionbudgets,jobs,pods,secrets,configmaps,persistentvolumeclaims`

func TestMissingObjectsAreNamed(t *testing.T) {
	withEachHelm(t, "missing", func(t *testing.T, r *release) {
		r.holdBrokers(3)
		r.createSecrets("secure")
		r.kubectl(deployerRole)
		r.kubectl("create rolebinding deployer --role=deployer --user=deployer")
		const flags = "--kube-as-user=deployer --set updateStrategy=OnDelete -f values.yaml"

		wantRefusals := func() {
			for _, c := range []struct{ values, want string }{
				{"serviceAccountName: typo", `serviceaccount "typo" not found`},
				{"priorityClassName: typo", "no PriorityClass with name typo"},
				{"imagePullSecrets: [{name: typo}]", "has no Secret typo"},
				{"apply: {file: 'a: b', secret: typo}", "has no Secret typo"},
				{"extraEnv: [{name: A, valueFrom: {configMapKeyRef: {name: typo, key: a}}}]", "has no ConfigMap typo"},
				{"extraEnv: [{name: A, valueFrom: {secretKeyRef: {name: log-tls, key: typo}}}]", "log-tls has no typo"},
				{"extraVolumes: [{name: a, persistentVolumeClaim: {claimName: typo}}]", "has no PersistentVolumeClaim typo"},
			} {
				r.write("values.yaml", c.values)
				r.wantRefusal(flags, c.want)
			}
		}
		wantRefusals()
		r.write("values.yaml", "extraVolumes: [{name: a, secret: {secretName: later, optional: true}}]")
		r.must(r.tryDeploy(flags))

		const generation = "get statefulset log -o jsonpath={.metadata.generation}"
		installed := r.kubectl(generation)
		wantRefusals()
		r.write("values.yaml", "security: {tlsSecret: typo}")
		r.wantRefusal(flags, "has no Secret typo")
		r.write("values.yaml", "image: {tag: typo}")
		r.wantRefusal(flags + " --timeout=3s")
		if r.kubectl(generation) != installed {
			t.Error("a refused upgrade has changed the StatefulSet")
		}
	})
}

func TestNewNamespaceHasNoSecrets(t *testing.T) {
	withEachHelm(t, "first", func(t *testing.T, r *release) {
		elsewhere := *r
		elsewhere.namespace += "-new"
		elsewhere.wantRefusal("--create-namespace", "has no Secret log-tls")
	})
}

func TestMistypedStorageClass(t *testing.T) {
	r := newRelease(t, "class")
	r.holdBrokers(1)
	const flags = "--set replicas=1,security.enabled=false,storage.class="
	r.must(r.tryDeploy(flags + "typo"))
	r.kubectl("wait --for=create pod/log-0 --timeout=2m")

	const orphan = "delete statefulset log -n class --cascade=orphan"
	r.wantRefusal(flags+"fast", `storage.class was "typo"`, orphan)
	r.kubectl(orphan)
	r.wantRefusal(flags+"fast", "data-log-0 still waits", "and its pod")
	r.kubectl("delete pod/log-0 pvc/data-log-0")
	r.must(r.tryDeploy(flags + "fast"))
}

// parentObjects are those of a parent chart, which its values give to the subchart.
const parentObjects = `
{apiVersion: v1, kind: ServiceAccount, metadata: {name: archiver}}
---
{apiVersion: v1, kind: Secret, metadata: {name: login}}
---
{apiVersion: v1, kind: Service, metadata: {name: shop}, spec: {clusterIP: None}}
`

func TestAsASubchart(t *testing.T) {
	withEachHelm(t, "parent", func(t *testing.T, r *release) {
		node.hold(r.namespace+"/shop-millrace-0", true)
		r.millrace("generate helm shop/charts/millrace")
		r.must("", os.Mkdir(filepath.Join(r.dir, "shop", "templates"), 0o755))
		r.write("shop/Chart.yaml", "{apiVersion: v2, name: shop, version: 1.0.0}")
		r.write("shop/templates/objects.yaml", parentObjects)
		r.write("shop/values.yaml", `millrace:
  image: {repository: `+repository+`}
  replicas: 1
  security: {tlsSecret: later, adminSecret: later}
  serviceAccountName: archiver
  imagePullSecrets: [{name: login}]
`)

		r.helm("install shop ./shop")
		r.helm("upgrade shop ./shop")
		r.kubectl("get service shop shop-millrace")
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
		r.holdBrokers(3)
		r.must(r.tryDeploy("--set security.tlsSecret=later"))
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
