package cli

import (
	"github.com/millrace/millrace/cmd/internal/cli/group"
	"github.com/millrace/millrace/cmd/internal/cli/records"
	"github.com/millrace/millrace/cmd/internal/cli/topic"
)

// The JSON that the tests decode. Their variables, such as cluster and topic, hide these packages.
type (
	groupDescribeOutput = group.DescribeOutput
	receiptJSON         = records.ReceiptJSON
	topicRedriveOutput  = records.RedriveOutput
	topicDescribeOutput = topic.DescribeOutput
)
