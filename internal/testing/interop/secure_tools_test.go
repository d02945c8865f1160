//go:build interop

package interop

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// secureTools is the name by which -clients selects toolScenarios.
const secureTools = securePrefix + "tools"

// toolScenarios run with the ready files of "millrace security init". Each has names of its own,
// since they share the cluster with the clients.
var toolScenarios = []struct {
	name string
	run  func(*testing.T, *toolbox)
}{
	{"acls", aclsTool},
	{"users", usersTool},
	{"quotas", quotasTool},
	{"kcat", readyKcat},
}

// fails runs a command that must end with an error, and print this.
func (b *toolbox) fails(t *testing.T, command, want string) {
	t.Helper()
	j := b.start(t, command)
	<-j.ended
	said, err := os.ReadFile(j.stderr)
	check(t, err)
	if out := j.printed(t) + string(said); j.err == nil || !strings.Contains(out, want) {
		t.Errorf("%s ended with %v, and printed:\n%s\nwant an error with %q", command, j.err, out, want)
	}
}

// may demands what "millrace acl check" says of a principal and rights.
func (b *toolbox) may(t *testing.T, want bool, rights string) {
	t.Helper()
	args := slices.Concat([]string{"acl", "check"}, strings.Fields(rights), b.nodes.CommandArgs())
	out, err := exec.CommandContext(t.Context(), b.binary, args...).CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited || (err == nil) != want || !want && !strings.Contains(string(out), "denied") {
		t.Errorf("millrace acl check %s: %v, want allowed=%v\n%s", rights, err, want, out)
	}
}

// aclLines are those in which kafka-acls.sh shows a principal's ACLs on a resource, which is its
// type, name and pattern type.
func aclLines(title, resource, principal, permission string, operations ...string) []string {
	r := strings.Fields(resource)
	lines := []string{fmt.Sprintf("%s for resource `ResourcePattern(resourceType=%s, name=%s, patternType=%s)`:", title, r[0], r[1], r[2])}
	for _, operation := range operations {
		lines = append(lines, fmt.Sprintf("(principal=User:%s, host=*, operation=%s, permissionType=%s)", principal, operation, permission))
	}
	return lines
}

// aclsTool: what kafka-acls.sh adds and removes is in force, and it lists what millrace has added.
func aclsTool(t *testing.T, b *toolbox) {
	const producer, consumer = "shop --producer --topic shop.orders", "shop --consumer --topic eu.orders --group eu.daily"
	produces := func(title string) []string {
		return aclLines(title, "TOPIC shop.orders LITERAL", "shop", "ALLOW", "WRITE", "DESCRIBE", "CREATE")
	}
	consumes := func(title string) []string {
		return slices.Concat(aclLines(title, "TOPIC eu. PREFIXED", "shop", "ALLOW", "READ", "DESCRIBE"),
			aclLines(title, "GROUP eu. PREFIXED", "shop", "ALLOW", "READ"))
	}
	b.prints(t, "kafka-acls.sh --add --allow-principal User:shop --producer --topic shop.orders", produces("Adding ACLs")...)
	b.prints(t, "kafka-acls.sh --add --allow-principal User:shop --consumer --topic eu. --group eu. --resource-pattern-type prefixed",
		consumes("Adding ACLs")...)
	b.may(t, true, producer)
	b.may(t, true, consumer)

	b.allow(t, "shop", "--deny", "--operation", "read", "--topic", "eu.salaries")
	denies := aclLines("Current ACLs", "TOPIC eu.salaries LITERAL", "shop", "DENY", "READ")
	b.prints(t, "kafka-acls.sh --list --principal User:shop",
		slices.Concat([]string{"ACLs for principal `User:shop`"}, produces("Current ACLs"), consumes("Current ACLs"), denies)...)
	b.prints(t, "kafka-acls.sh --list --topic eu.salaries --resource-pattern-type match", slices.Concat(consumes("Current ACLs")[:3], denies)...)

	b.prints(t, "kafka-acls.sh --remove --force --allow-principal User:shop --producer --topic shop.orders")
	b.may(t, false, producer)
	b.may(t, true, consumer)
	b.prints(t, "kafka-acls.sh --remove --force --topic eu. --group eu. --resource-pattern-type prefixed")
	b.may(t, false, consumer)
}

// usersTool: Java logs in as a user whom kafka-configs.sh has made, until it deletes the user.
func usersTool(t *testing.T, b *toolbox) {
	const carol = "kafka-configs.sh --entity-type users --entity-name carol "
	as := func(mechanism string) string {
		return "--command-config " + saved(t, b.passwordSettings(t, client{name: "java-"}, user{"carol", "a-long-secret"}, mechanism))
	}
	b.prints(t, carol+"--alter --add-config SCRAM-SHA-512=[iterations=8192,password=a-long-secret]", "Completed updating config for user carol.")
	b.prints(t, carol+"--describe", "SCRAM credential configs for user-principal 'carol' are SCRAM-SHA-512=iterations=8192")
	// She is logged in, and has no rights.
	b.fails(t, "kafka-acls.sh --list "+as("SCRAM-SHA-512"), "ClusterAuthorizationException")
	b.prints(t, carol+"--alter --delete-config SCRAM-SHA-512", "Completed updating config for user carol.")
	b.fails(t, "kafka-acls.sh --list "+as("SCRAM-SHA-512"), "SaslAuthenticationException")
}

// quotasTool: kafka-configs.sh sets, describes and deletes quotas, and millrace shows the same.
func quotasTool(t *testing.T, b *toolbox) {
	const (
		dave    = "kafka-configs.sh --entity-type users --entity-name dave "
		batch   = "kafka-configs.sh --entity-type clients --entity-name batch "
		address = "kafka-configs.sh --entity-type ips --entity-name 192.0.2.7 "
	)
	listed := func(want ...string) {
		t.Helper()
		var got []string
		for line := range strings.Lines(b.millrace(t, "cluster", "quotas", "list")) {
			if strings.Contains(line, "dave") || strings.Contains(line, "batch") || strings.Contains(line, "192.0.2.7") {
				got = append(got, strings.Join(strings.Fields(line), " "))
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("millrace cluster quotas list has %q, want %q", got, want)
		}
	}
	b.prints(t, dave+"--alter --add-config producer_byte_rate=1048576", "Completed updating config for user dave.")
	b.prints(t, batch+"--alter --add-config consumer_byte_rate=2097152", "Completed updating config for client batch.")
	b.prints(t, address+"--alter --add-config connection_creation_rate=20", "Completed updating config for ip 192.0.2.7.")
	b.prints(t, dave+"--describe", "Quota configs for user-principal 'dave' are producer_byte_rate=1048576.0")
	b.prints(t, "kafka-configs.sh --entity-type clients --describe", "Quota configs for client-id 'batch' are consumer_byte_rate=2097152.0")
	b.prints(t, "kafka-configs.sh --entity-type ips --describe", "Quota configs for ip '192.0.2.7' are connection_creation_rate=20.0")
	listed("client-id batch consumer_byte_rate 2MiB/s", "ip 192.0.2.7 connection_creation_rate 20", "user dave producer_byte_rate 1MiB/s")
	b.prints(t, dave+"--alter --delete-config producer_byte_rate", "Completed updating config for user dave.")
	listed("client-id batch consumer_byte_rate 2MiB/s", "ip 192.0.2.7 connection_creation_rate 20")
}

// readyKcat: kcat needs nothing but its ready file. Its librdkafka repeats its own nonce in SCRAM (S7).
func readyKcat(t *testing.T, b *toolbox) {
	c := &cluster{T: t, connect: []string{"-F", b.nodes.SecurityDir().AdminFiles().Librdkafka}}
	topic := b.create(t, "kcat.ready")
	if out := c.run("", "-L", "-t", topic); !strings.Contains(out, "3 brokers") {
		t.Errorf("kcat -L printed:\n%s", out)
	}
	c.run("hello\n", "-P", "-t", topic)
	if out := c.run("", "-C", "-e", "-t", topic); out != "hello\n" {
		t.Errorf("kcat -C printed %q", out)
	}
}
