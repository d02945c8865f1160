//go:build chart && linux

package charttest

import (
	"strings"
	"testing"
)

const systemFile = `topics:
  orders:
    partitions: ${PARTITIONS}
    config: {retention.ms: "${RETENTION}"}
schemas:
  money: {file: schemas/money.proto}
users:
  billing: {password_file: secrets/billing}
acls:
  - {principal: billing, role: producer, topics: [orders]}
`

const applyValues = `apply:
  env: {PARTITIONS: 4, RETENTION: 1209600000}
  secret: passwords
`

func TestApplyJob(t *testing.T) {
	r := newRelease(t, "apply")
	r.createSecrets("secure")
	r.kubectl("create secret generic passwords --from-literal=billing=a-long-password")
	r.write("system.yaml", systemFile)
	r.write("money.proto", `syntax = "proto3"; message Money { int64 cents = 1; }`)
	r.write("values.yaml", applyValues)
	const flags = "-f values.yaml --set-file apply.file=system.yaml --set-file apply.extraFiles.schemas/money.proto=money.proto"

	// Without --wait, the Job starts before the brokers.
	r.must(r.tryDeploy(flags))
	wantText(t, r.applyLog(), "create  topic orders", "money", "billing")
	wantText(t, r.exec("export --topics orders"), "partitions: 4", "retention.ms: 14d")
	r.produce("orders", "kept")

	addresses := r.kubectl("get endpointslices -o jsonpath={..targetRef.name}")
	if strings.Contains(addresses, "apply") {
		t.Errorf("the Service selects the Job's pod: %s", addresses)
	}

	// What removes records fails the release, at the first attempt.
	r.write("system.yaml", "topics: {orders: {absent: true}}")
	r.wantJobsDuring(1, func() { r.wantRefusal(flags, "log-apply") })
	wantText(t, r.applyLog(), "delete  topic orders")
	wantText(t, r.exec("consume orders -e"), "kept")

	r.wantStartsDuring(0, func() {
		notes := r.deploy(flags + " --set apply.allowDataLoss=true")
		wantText(t, notes, "lets every upgrade delete topics")
	})
	r.wantJobsDuring(0, func() { r.helm("rollback log 1 --wait") })
	if topics := r.exec("topic list"); strings.Contains(topics, "orders") {
		t.Errorf("the topic was not deleted, or the rollback has created it again:\n%s", topics)
	}
}

// applyLog returns the output of the last Job.
func (r *release) applyLog() string { return tail(r.worker("log-apply").logPath()) }

// wantJobsDuring demands that action starts this many pods of the Job.
func (r *release) wantJobsDuring(want int, action func()) {
	r.t.Helper()
	jobs := func() int { return len(node.history(r.namespace)) - r.brokerStarts() }

	before := jobs()
	action()
	if got := jobs() - before; got != want {
		r.t.Fatalf("%d pods of the Job were started, want %d", got, want)
	}
}
