//go:build chart && linux

package charttest

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestInstallAndRollUnderLoad(t *testing.T) {
	r := newRelease(t, "roll")
	r.wantRefusal("", "has no Secret log-tls", "security init secure --kubernetes log --namespace roll")

	r.createSecrets("secure")
	r.deploy("")
	r.exec("topic create orders -p 6")
	r.exec("doctor")
	r.exec("topic list -b log.roll.svc.cluster.local:9092")

	// A new user may do nothing until an ACL allows it.
	const passwordFile = "/etc/millrace/admin/password"
	r.exec("user create billing --new-password-file " + passwordFile)
	_, err := output(r.inPod("log-0", "topic create denied --user billing --password-file "+passwordFile))
	if err == nil || !strings.Contains(err.Error(), "exit status 4") {
		t.Fatalf("creating a topic without an ACL: got %v, want a denial", err)
	}

	producer := r.startProducer("orders")
	r.write("values.yaml", `
config: {log.retention.ms: 1209600000}
podLabels: {topology.kubernetes.io/zone: east} # as Kubernetes 1.35 copies it from the node
`)
	r.wantStartsDuring(3, func() { r.deploy("-f values.yaml") })
	written := producer.stop()

	r.wantOneAtATime()
	wantText(t, r.exec("cluster config get log.retention.ms"), "1209600000")
	wantText(t, r.exec("cluster brokers"), "east")
	if read := strings.Count(r.exec("consume orders -e"), "\n"); read != written {
		t.Errorf("read %d records, want the %d that were written", read, written)
	}

	// The packed chart is the same chart.
	r.wantStartsDuring(0, func() {
		r.helm("upgrade log " + filepath.Join(work, "dist", "millrace-"+releaseVersion+".tgz") + " --reuse-values --wait")
	})
}

// wantOneAtATime demands that no broker's pod was deleted while another was not ready.
func (r *release) wantOneAtATime() {
	r.t.Helper()
	workers := node.history(r.namespace)

	node.mu.Lock()
	defer node.mu.Unlock()
	for _, w := range workers {
		if w.pod.isBroker() && len(w.unreadyAtStop) > 0 {
			r.t.Errorf("%s was stopped while %s was not ready", w.pod.key(), w.unreadyAtStop)
		}
	}
}

// producer writes records until it is stopped.
type producer struct {
	// stop waits until all records are acknowledged, and returns their number.
	stop func() int
}

// startProducer runs millrace produce in the network of a pod that no upgrade restarts.
func (r *release) startProducer(topic string) producer {
	r.write("client.yaml", strings.ReplaceAll(clientPod, "NAMESPACE", r.namespace))
	r.kubectl("apply -f client.yaml")
	r.awaitReady("client")

	cmd := r.inPod("client", "produce "+topic)
	input, err := cmd.StdinPipe()
	r.must("", err)
	ended := make(chan error, 1)
	go func() {
		_, err := output(cmd)
		ended <- err
	}()

	stop := make(chan struct{})
	written := 0
	go func() {
		defer input.Close()
		for {
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
				written++
				fmt.Fprintln(input, written)
			}
		}
	}()

	return producer{stop: func() int {
		close(stop)
		r.must("", <-ended)
		return written
	}}
}

const clientPod = `apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: client
      image: ` + repository + `:v` + releaseVersion + `
      args: [cluster, health, --watch, --interval=1h]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      env:
        - {name: MILLRACE_BROKERS, value: "log.NAMESPACE.svc:9092"}
        - {name: MILLRACE_TLS_CA, value: /tls/ca.crt}
        - {name: MILLRACE_USER, value: admin}
        - {name: MILLRACE_PASSWORD_FILE, value: /admin/password}
      volumeMounts: [{name: tls, mountPath: /tls}, {name: admin, mountPath: /admin}]
  volumes:
    - {name: tls, secret: {secretName: log-tls}}
    - {name: admin, secret: {secretName: log-admin}}
`

func TestBrokerThatStaysDown(t *testing.T) {
	r := newRelease(t, "down")
	r.createSecrets("secure")
	r.deploy("")
	r.exec("topic create orders -p 3")
	r.produce("orders", "before")

	// A drain takes one broker, and then has to wait.
	node.hold("down/log-1", true)
	r.eventually(func() error { return r.evict("log-1") })
	if err := r.evict("log-2"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Fatalf("evicting a second broker: got %v, want the budget's refusal", err)
	}
	r.wantRefusal("--set config.num.partitions=2", "restarts log-2 while log-1 is not ready", "updateStrategy=OnDelete")
	r.wantStartsDuring(0, func() { r.must(r.tryDeploy("--set config.num.partitions=2,updateStrategy=OnDelete")) })

	// The other two become ready without it, even after both were down.
	r.kubectl("delete pod log-0 log-2 --now")
	r.awaitReady("log-0", "log-2")
	r.produce("orders", "meanwhile")
	r.exec("topic create small")
	wantText(t, r.exec("export --topics small"), "partitions: 2")

	// It comes back with a new, empty volume, and copies slowly.
	r.exec("topic create large -p 1 -c segment.bytes=1048576") // only whole segments are throttled
	r.produce("large", randomLines(2000))
	r.exec("cluster config set follower.replication.throttled.rate=65536 leader.replication.throttled.rate=65536")
	r.kubectl("delete pvc data-log-1")
	r.kubectl("delete pod log-1")
	node.hold("down/log-1", false)
	r.eventually(func() error { return r.servesButLags("log-1") })

	// A pod that is deleted meanwhile goes on serving until the copy is done.
	r.wantStartsDuring(0, func() {
		r.kubectl("delete pod log-2 --wait=false")
		time.Sleep(5 * time.Second) // longer than a stop takes
		r.produce("large", "during the wait")
	})
	deleted := r.worker("log-2")
	r.exec("cluster config delete follower.replication.throttled.rate leader.replication.throttled.rate")
	r.awaitReady("log-1", "log-2")
	wantText(t, tail(deleted.logPath()), "broker 2 can stop")
	r.exec("cluster health --exit-when-healthy")
	wantText(t, r.exec("consume orders -e"), "before", "meanwhile")
}

// randomLines returns lines of 8 KB that do not compress well.
func randomLines(count int) string {
	random := rand.NewChaCha8([32]byte{})
	line := make([]byte, 4000)

	var text strings.Builder
	for range count {
		random.Read(line)
		fmt.Fprintf(&text, "%x\n", line)
	}
	return text.String()
}

// servesButLags fails unless a broker passes /readyz, and not its pod's readiness probe.
func (r *release) servesButLags(name string) error {
	w := r.worker(name)
	broker := w.pod.Spec.Containers[0]
	serves := *broker.ReadinessProbe
	serves.HTTPGet.Path = "/readyz"

	if !w.passes(broker, &serves) {
		return fmt.Errorf("%s does not serve", name)
	}
	if w.passes(broker, broker.ReadinessProbe) {
		r.t.Fatalf("%s is ready before it has copied its replicas", name)
	}
	return nil
}

// evict asks for a pod's eviction, as kubectl drain does. With dryRun "All", the pod stays.
func (r *release) evict(name string, dryRun ...string) error {
	eviction := object{
		"apiVersion":    "policy/v1",
		"kind":          "Eviction",
		"metadata":      object{"name": name},
		"deleteOptions": object{"dryRun": dryRun},
	}
	return node.api.send("POST", "/api/v1/namespaces/"+r.namespace+"/pods/"+name+"/eviction", eviction)
}

func TestGrowAndShrink(t *testing.T) {
	r := newRelease(t, "scale")
	r.createSecrets("secure")
	r.deploy("--set replicas=1")
	r.exec("topic create orders -p 4")
	r.produce("orders", "first")

	wantText(t, r.deploy("--set replicas=3"), "your topics still have one replica")
	r.exec("topic alter orders -r 3")
	r.wantStartsDuring(1, func() { r.deploy("--set replicas=4") })
	r.exec("cluster move orders -p 0 --to 3,0,1")

	// Neither an upgrade nor a rollback stops a broker that has data.
	r.wantRefusal("--set replicas=3,allowScaleDown=true", "log-preflight")
	wantText(t, r.logOf("log-preflight"), "cluster decommission 3")
	if _, err := r.tryHelm("rollback log 2"); err == nil {
		t.Fatal("Helm has rolled back to three brokers")
	}
	wantText(t, r.logOf("log-preflight"), "cluster decommission 3")

	// Helm takes a refused rollback for one in progress, until another has succeeded.
	r.wantRefusal("--set replicas=4", "in progress")
	r.wantStartsDuring(0, func() { r.helm("rollback log 3 --wait") })

	// The Job does not wait for the broker that has gone.
	const three = "--set replicas=3,allowScaleDown=true --set-file apply.file=system.yaml"
	r.write("system.yaml", "topics: {later: {partitions: 1}}")
	r.exec("cluster decommission 3")
	r.wantStartsDuring(0, func() { r.deploy(three) })
	r.kubectl("wait --for=delete pod/log-3 --timeout=2m")
	r.deploy(three)
	r.exec("cluster decommission 3")
	r.kubectl("delete pvc data-log-3")
	r.exec("cluster health --exit-when-healthy")

	// The removed broker's id can be used again.
	r.deploy("--set replicas=4")
	wantText(t, r.exec("cluster brokers"), "log-3.log.scale.svc:9092")
	wantText(t, r.exec("consume orders -e"), "first")
}

func TestShrinkToOneBroker(t *testing.T) {
	r := newRelease(t, "shrink")
	const flags = "--set security.enabled=false,allowScaleDown=true,replicas="
	r.deploy(flags + "3")
	r.exec("topic create orders -p 3 -r 1")
	r.produce("orders", "kept")

	r.exec("cluster decommission 2")
	r.wantRefusal(flags+"1", "log-preflight")
	r.wantStartsDuring(0, func() { r.deploy(flags + "2") })
	r.kubectl("wait --for=delete pod/log-2 --timeout=2m")
	r.exec("cluster decommission 2")

	r.exec("cluster decommission 1")
	r.deploy(flags + "1")
	r.kubectl("wait --for=delete pod/log-1 --timeout=2m")
	r.exec("cluster decommission 1")
	r.exec("cluster health --exit-when-healthy")
	wantText(t, r.exec("consume orders -e"), "kept")
}

func TestRenewAndReinstall(t *testing.T) {
	r := newRelease(t, "renew")
	r.createSecrets("secure")

	// OpenShift gives a pod ids like these.
	const flags = "--set podSecurityContext.runAsUser=1000680000,podSecurityContext.fsGroup=1000680000"
	r.deploy(flags)
	r.exec("topic create orders")
	r.produce("orders", "kept")

	r.wantStartsDuring(0, func() {
		r.millrace("security cert renew secure --extra-host log.renew.svc.example.org")
		r.kubectl("apply -f secure/secrets.yaml")
		for _, name := range []string{"log-0", "log-1", "log-2"} {
			r.eventually(func() error { return r.handshake(name, "secure/ca.crt", "log.renew.svc.example.org") })
		}
	})

	// A new CA and a new password serve for the volumes that were kept.
	r.helm("uninstall log --wait --cascade=foreground")
	r.kubectl("wait --for=delete statefulset/log --timeout " + patience.String()) // Helm 4 can return before that
	r.createSecrets("other")
	r.wantRefusal(flags+",replicas=1", "data-log-1 is of a cluster with more brokers")
	r.deploy(flags)
	wantText(t, r.exec("consume orders -e"), "kept")

	// A changed password counts after a restart.
	r.write("password.yaml", `stringData: {admin.user: "user=admin\npassword=another-password\n", password: another-password}`)
	r.kubectl("patch secret log-admin --patch-file password.yaml")
	r.wantStartsDuring(3, func() {
		r.kubectl("rollout restart statefulset log")
		r.kubectl("rollout status statefulset log --timeout " + patience.String())
	})
	r.exec("topic list")

	claims := r.kubectl("get pvc -o name -l app.kubernetes.io/name=millrace,app.kubernetes.io/instance=log")
	wantText(t, claims, "data-log-0", "data-log-1", "data-log-2")
}

// handshake checks the certificate that a pod shows to clients.
func (r *release) handshake(pod, caFile, host string) error {
	ca, err := os.ReadFile(filepath.Join(r.dir, caFile))
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)

	conn, err := tls.Dial("tcp", r.worker(pod).network.address()+":9092", &tls.Config{RootCAs: roots, ServerName: host})
	if err != nil {
		return err
	}
	return conn.Close()
}

// TestRefusalsNameAWayOn follows the advice of each refused upgrade, with the older Helm.
func TestRefusalsNameAWayOn(t *testing.T) {
	r := newRelease(t, "advice")
	r.helmDir = oldHelm
	const stopAll = "delete service,statefulset log -n advice --cascade=foreground"
	const plain = "--set security.enabled=false,replicas=4"

	// No broker starts with this setting.
	r.must(r.tryDeploy(plain + ",config.num.partitions=many"))
	r.wantRefusal(plain, "log-0 is not ready", "updateStrategy=OnDelete")
	r.must(r.tryDeploy(plain + ",updateStrategy=OnDelete"))
	r.kubectl("delete pod log-0 log-1 log-2 log-3")
	r.awaitReady("log-0", "log-1", "log-2", "log-3")
	r.wantStartsDuring(0, func() { r.deploy(plain) })
	r.exec("topic create orders")
	r.produce("orders", "plain")

	// A bad setting stops only the last broker. It blocks no drain, and the next upgrade repairs it.
	r.must(r.tryDeploy(plain + ",config.num.partitions=many"))
	r.eventually(func() error {
		if log := r.logOf("log-3"); !strings.Contains(log, "many") {
			return fmt.Errorf("log-3 has not rejected the setting: %s", log)
		}
		return nil
	})
	r.eventually(func() error { return r.evict("log-3", "All") })
	r.wantStartsDuring(1, func() {
		r.deploy(plain)
		r.awaitReady("log-3")
	})

	const orphan = "delete statefulset log -n advice --cascade=orphan"
	r.wantRefusal(plain+",storage.size=200Gi", `storage.size was "100Gi"`, orphan)
	r.wantStartsDuring(0, func() {
		r.kubectl(orphan)
		r.deploy(plain + ",storage.size=200Gi")
	})

	const secure = "--set replicas=4,storage.size=200Gi"
	r.createSecrets("secure")
	r.wantRefusal(secure, "security.enabled was false", stopAll)
	r.kubectl(stopAll)
	r.deploy(secure)
	wantText(t, r.exec("consume orders -e"), "plain")
}
