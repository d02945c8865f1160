package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/grouptext"
)

const lagHelp = `LAG counts the records that a group has not committed, and LAG-TIME is the age
of the oldest of them. A figure that cannot be found out now is ? in text and
-1 in JSON.`

type groupDescribeOptions struct {
	app   *app
	group string
}

// groupDescribeOutput is the JSON of group describe.
type groupDescribeOutput struct {
	Group       string              `json:"group"`
	State       string              `json:"state"`
	Protocol    string              `json:"protocol"`
	Assignor    string              `json:"assignor"`
	Coordinator int32               `json:"coordinator"`
	Lag         int64               `json:"lag"`         // -1: not known now
	LagSeconds  float64             `json:"lag_seconds"` // -1: not known now
	Members     []groupMemberOutput `json:"members"`
	Offsets     []groupOffsetOutput `json:"offsets"`
}

type groupMemberOutput struct {
	ID         string             `json:"id"`
	InstanceID string             `json:"instance_id"`
	ClientID   string             `json:"client_id"`
	Host       string             `json:"host"`
	Partitions []partitionOfTopic `json:"partitions"`
}

type partitionOfTopic struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

type groupOffsetOutput struct {
	Topic          string  `json:"topic"`
	Partition      int32   `json:"partition"`
	Committed      int64   `json:"committed"`        // -1: nothing committed yet
	LogStartOffset int64   `json:"log_start_offset"` // -1: not known now, as for the next three
	LogEndOffset   int64   `json:"log_end_offset"`
	Lag            int64   `json:"lag"`
	LagSeconds     float64 `json:"lag_seconds"`
	Member         string  `json:"member"` // its id; empty: none
}

func newGroupDescribeCmd(a *app) *cobra.Command {
	o := groupDescribeOptions{app: a}
	c := &cobra.Command{
		Use:   "describe GROUP [--watch]",
		Short: "Show a group's members, committed positions and lag",
		Long: "Show a group's members, committed positions and lag.\n\n" + lagHelp +
			"\n\nMEMBER is the first part of the UUID in a member's id; JSON has all of the id.",
		Example: `  millrace group describe billing
  millrace group describe billing --watch
  millrace group describe billing --format json`,
		Args: exactly(1, "the name of a group"),
	}
	watch := addWatch(a, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		o.group = args[0]
		return watch.request(cmd.Context(), o.run)
	}
	return c
}

func (o *groupDescribeOptions) run(ctx context.Context, c *client.Client) error {
	lags, err := c.Admin().Lag(ctx, o.group)
	if err != nil {
		return aboutGroup(ctx, c, o.group, err)
	}
	g := lags[0]
	if g.Err != nil && len(g.Partitions) == 0 { // a script must not take it for a group without offsets
		return g.Err
	}
	err = o.app.print(describedGroup(g), func(w io.Writer) { writeGroup(w, g) })
	noteUnknownLag(o.app.Err, lags)
	noteOffsetsOutside(o.app.Err, g.Partitions)
	return err
}

func describedGroup(g client.GroupLag) groupDescribeOutput {
	out := groupDescribeOutput{
		Group: g.Name, State: g.State, Protocol: g.Protocol, Assignor: g.Assignor, Coordinator: g.Coordinator,
		Lag: g.Records, LagSeconds: grouptext.Seconds(g.Time), Members: []groupMemberOutput{}, Offsets: []groupOffsetOutput{},
	}
	for _, m := range g.Members {
		member := groupMemberOutput{ID: m.ID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.Host, Partitions: []partitionOfTopic{}}
		for _, t := range m.Assigned {
			for _, p := range t.Partitions {
				member.Partitions = append(member.Partitions, partitionOfTopic{t.Topic, p})
			}
		}
		out.Members = append(out.Members, member)
	}
	for _, p := range g.Partitions {
		out.Offsets = append(out.Offsets, groupOffsetOutput{
			Topic: p.Topic, Partition: p.Partition, Committed: p.Committed, LogStartOffset: p.Start, LogEndOffset: p.End,
			Lag: p.Records, LagSeconds: grouptext.Seconds(p.Time), Member: p.Member,
		})
	}
	return out
}

// noteOffsetsOutside explains a LAG that is not LOG-END less COMMITTED.
func noteOffsetsOutside(w io.Writer, partitions []client.PartitionLag) {
	outside := slices.DeleteFunc(slices.Clone(partitions), func(p client.PartitionLag) bool {
		return p.Records < 0 || p.Committed < 0 || p.Committed >= p.Start && p.Committed <= p.End
	})
	if len(outside) == 0 {
		return
	}
	p, more := outside[0], ""
	where := "beyond the end of its log"
	if p.Committed < p.Start {
		where = fmt.Sprintf("before the start of its log (%d)", p.Start)
	}
	if len(outside) > 1 {
		more = fmt.Sprintf("; %s outside the log too", count(len(outside)-1, "more offset")+plural(len(outside)-1, " is", " are"))
	}
	fmt.Fprintf(w, "note: the offset of topic %q partition %d is %s%s\n", p.Topic, p.Partition, where, more)
}

// writeGroup leaves out the lines, tables and columns that would be empty.
func writeGroup(w io.Writer, g client.GroupLag) {
	for _, line := range [][2]string{
		{"GROUP", g.Name}, {"STATE", g.State}, {"PROTOCOL", g.Protocol}, {"ASSIGNOR", g.Assignor}, {"MEMBERS", fmt.Sprint(len(g.Members))},
		{"LAG", grouptext.Number(g.Records) + plural(g.Records, " record", " records")}, {"LAG-TIME", grouptext.Age(g.Time)},
	} {
		if line[1] != "" {
			fmt.Fprintf(w, "%-10s%s\n", line[0], escape(line[1]))
		}
	}
	short := grouptext.ShortIDs(g.Members)
	headers := []string{"TOPIC", ">PARTITION", ">COMMITTED", ">LOG-END", ">LAG", ">LAG-TIME"}
	if len(g.Members) > 0 {
		fmt.Fprintln(w)
		writeMembers(w, g.Members, short)
		headers = append(headers, "MEMBER")
	}
	if len(g.Partitions) == 0 {
		return
	}
	t := newTable(headers...)
	for _, p := range g.Partitions {
		committed := fmt.Sprint(p.Committed)
		switch {
		case p.Committed == -1 && p.Records < 0 && p.End >= 0: // the coordinator cannot read it
			committed = grouptext.Unknown
		case p.Committed == -1 && p.Member != "": // without a member it is listed because -1 was committed
			committed = ""
		}
		row := []any{p.Topic, p.Partition, committed, grouptext.Number(p.End), grouptext.Number(p.Records), grouptext.Age(p.Time), short[p.Member]}
		t.add(row[:len(headers)]...)
	}
	fmt.Fprintln(w)
	t.write(w)
}

func writeMembers(w io.Writer, members []client.GroupMember, short map[string]string) {
	headers := []string{"MEMBER", "CLIENT-ID", "HOST", "PARTITIONS"}
	if slices.ContainsFunc(members, func(m client.GroupMember) bool { return m.InstanceID != "" }) {
		headers = append(headers, "INSTANCE-ID")
	}
	t := newTable(headers...)
	for _, m := range members {
		row := []any{short[m.ID], m.ClientID, m.Host, grouptext.Partitions(m.Assigned), m.InstanceID}
		t.add(row[:len(headers)]...)
	}
	t.write(w)
}
