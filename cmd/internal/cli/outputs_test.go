package cli

import (
	"github.com/millrace/millrace/cmd/internal/cli/cluster"
	"github.com/millrace/millrace/cmd/internal/cli/debug"
	"github.com/millrace/millrace/cmd/internal/cli/group"
	"github.com/millrace/millrace/cmd/internal/cli/records"
	"github.com/millrace/millrace/cmd/internal/cli/serve"
	"github.com/millrace/millrace/cmd/internal/cli/topic"
)

// The JSON that the tests decode. Their variables, such as cluster and topic, hide these packages.
type (
	brokerLoadOutput          = cluster.BrokerLoadOutput
	clusterBrokersOutput      = cluster.BrokersOutput
	clusterDecommissionOutput = cluster.DecommissionOutput
	clusterDrainOutput        = cluster.DrainOutput
	clusterInfoOutput         = cluster.InfoOutput
	leaderOutput              = cluster.LeaderOutput
	clusterLeadersOutput      = cluster.LeadersOutput
	clusterPartitionOutput    = cluster.PartitionOutput
	clusterPartitionsOutput   = cluster.PartitionsOutput
	debugMetadataOutput       = debug.MetadataOutput
	debugRecoverOutput        = debug.RecoverOutput
	debugVerifyOutput         = debug.VerifyOutput
	groupDescribeOutput       = group.DescribeOutput
	receiptJSON               = records.ReceiptJSON
	topicRedriveOutput        = records.RedriveOutput
	devReport                 = serve.DevReport
	topicDescribeOutput       = topic.DescribeOutput
)
