// Package topic has the commands that create, show, alter, trim and delete topics.
package topic

import (
	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// NewCmd returns millrace topic.
func NewCmd(a *app.App) *cobra.Command {
	c := a.Declare(app.Traits{Heading: app.WorkWithData}, &cobra.Command{
		Use:   "topic",
		Short: "Create, list, describe, alter, trim and delete topics",
		Args:  cobra.ArbitraryArgs,
		RunE:  app.RunGroup,
	})
	c.AddCommand(newTopicCreateCmd(a), newTopicListCmd(a), newTopicDescribeCmd(a), newTopicAlterCmd(a), newTopicDeleteCmd(a), newTopicTrimCmd(a))
	return c
}
