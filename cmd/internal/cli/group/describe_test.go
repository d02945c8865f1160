package group

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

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
	writeGroup(&text, g, nil)
	clitest.Golden(t, "group-describe-rebalance.text", app.ExitOK, text.String(), "")
	document, err := json.MarshalIndent(describedGroup(g), "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	clitest.Golden(t, "group-describe-rebalance.json", app.ExitOK, string(document)+"\n", "")
}
