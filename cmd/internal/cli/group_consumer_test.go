package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/millrace/millrace/client"
)

func TestGroupOfTheConsumerProtocol(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t", exitOK)
	b.want("a\nb\n", "produce t", exitOK)
	b.want("", "consume t --group-protocol consumer", exitUsage, "needs -g")
	b.want("", "consume t -g g --group-protocol new", exitUsage, "not classic or consumer")
	member := b.start("consume t -g g --group-protocol consumer")
	pollUntil(t, func() bool { return member.out.String() == "a\nb\n" })
	b.want("", "group describe g", exitOK, "ASSIGNOR  uniform\n", "TYPE      consumer\nEPOCH     ", "PARTITIONS  EPOCH\n")
	b.want("", "group list --format json", exitOK, `"type": "consumer"`, `"assignor": "uniform"`)
	b.want("", "group seek g --to start -y", exitError, "NON_EMPTY_GROUP")
	member.cancel(errTerminated)
	wantOutcome(t, member.wait(), exitOK)

	saved := b.run("", "group describe g --format json").out
	b.want("", "group seek g --to 1 -y", exitOK)
	b.wantExactly("consume t -e -g g --group-protocol consumer", "b\n", "")
	b.want(saved, "group seek g --to-file - -y", exitOK, "moved group g")

	const key = "consumer.session.timeout.ms"
	b.want("", "group config set g "+key+"=55s --dry-run", exitOK, "45s to 55s", "nothing was changed")
	b.want("", "group config set g "+key+"=1m", exitOK, "45s to 1m")
	b.golden("group-config-list.text", "group config list g")
	b.golden("group-config-get.json", "group config get g "+key+" --format json")
	b.want("", "group config set g "+key+"=1s", exitError, "from 6000 to 1800000", "group config get g "+key)
	b.want("", "group config set g session.timeout.ms=1m", exitError, `did you mean "`+key)
	b.want("", "group config set g", exitUsage, "KEY=VALUE")
	b.want("", "__complete group config set g consumer.s", exitOK, key+"=\n")
	b.want("", "group config delete g "+key, exitOK, "default  1m to 45s")
	b.want("", "group delete g -y", exitOK)
	b.want("", "group config get g "+key, exitOK, "45000  default", `group "g" does not exist yet`)
}

func TestDescribeARebalance(t *testing.T) {
	of := func(partitions ...int32) []client.TopicPartitions {
		return []client.TopicPartitions{{Topic: "t", Partitions: partitions}}
	}
	g := client.GroupLag{GroupInfo: client.GroupInfo{
		Name: "g", State: "Reconciling", Protocol: "consumer", Assignor: "uniform", Type: "consumer", Epoch: 4, AssignmentEpoch: 3,
		Members: []client.GroupMember{
			{ID: "old", Epoch: 2, Assigned: of(0, 1, 2), Target: of(0, 1), Topics: []string{"t"}},
			{ID: "new", Epoch: 3, Target: of(2), Pattern: "t|\x1b"},
		},
	}}
	var text strings.Builder
	writeGroup(&text, g)
	goldenFile(t, "group-describe-rebalance.text", exitOK, text.String(), "")
	document, err := json.MarshalIndent(describedGroup(g), "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	goldenFile(t, "group-describe-rebalance.json", exitOK, string(document)+"\n", "")
}
