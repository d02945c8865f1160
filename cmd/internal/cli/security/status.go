package security

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

const seeSecurity = "millrace security status"

func newSecurityStatusCmd(a *app.App) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show what is and is not protected, and the next step",
		Example: `  millrace security status
  millrace security status --format json`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Request(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				out, err := askSecurity(ctx, c)
				if err != nil {
					return err
				}

				out.Erasures = probe.Erasures(ctx, c)
				return a.Print(out, out.write)
			})
		},
	}
}

// securityOutput is the JSON of security status.
type securityOutput struct {
	probe.Security
	Erasures erasure.Overview `json:"erasures"`
}

// askSecurity asks every broker. It needs no metadata quorum.
func askSecurity(ctx context.Context, c *client.Client) (securityOutput, error) {
	reports, err := probe.AskEach(ctx, c)
	if err != nil {
		return securityOutput{}, err
	}
	return summarizeSecurity(reports), nil
}

func summarizeSecurity(reports map[int32]*tags.BrokerStatus) securityOutput {
	return securityOutput{Security: probe.SummarizeSecurity(reports)}
}

func (s securityOutput) write(w io.Writer) {
	if s.RPCTLS != "" {
		fmt.Fprintf(w, "BROKERS    %s\nCLIENTS    %s\nACLS       %s\n", s.describeRPC(), s.describeClients(), s.describeAuthorizer())
		fmt.Fprintf(w, "AUDIT      %s\n", s.describeAudit())
		fmt.Fprintf(w, "ARCHIVE    %s\nDISKS      %s\n", s.describeArchive(), disksUnknown)
		fmt.Fprintf(w, "ERASURES   %s\n", app.Escape(s.Erasures.String()))
	}
	fmt.Fprintf(w, "NEXT-STEP  %s\n\n", s.NextStep)
	s.writeBrokers(w)
	t := app.NewTable(">NODE", "LISTENER", "PROTOCOL", "ADDRESS", "LOGIN", ">CONNECTIONS")
	for _, b := range s.Brokers {
		for _, l := range b.Listeners {
			t.Add(b.Node, l.Name, l.Protocol, l.Address, map[bool]string{true: "yes", false: "no"}[l.Login], l.Connections)
		}
	}
	if s.RPCTLS != "" {
		fmt.Fprintln(w)
		t.Write(w)
	}
	if problems := s.Problems(); len(problems) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(problems, "\n"))
	}
}

func (s securityOutput) writeBrokers(w io.Writer) {
	t := app.NewTable(">NODE", "RPC-ADDRESS", "RPC-TLS", "LINKS", "HTTP", "CERTIFICATES-EXPIRE")
	for _, b := range s.Brokers {
		if b.RPC == nil {
			t.Add(b.Node, cmp.Or(b.RPCAddress, "?"), "?", "?", "?", "?")
			continue
		}
		var links []string
		for _, l := range b.RPC.Links {
			links = append(links, fmt.Sprintf("%d:%s", l.Node, l.Protocol))
		}
		expire := "-"
		if !b.CertificatesExpire.IsZero() {
			expire = b.CertificatesExpire.UTC().Format(time.RFC3339)
		}
		t.Add(b.Node, b.RPCAddress, b.RPC.Mode, cmp.Or(strings.Join(links, ","), "-"), b.HTTP, expire)
	}
	t.Write(w)
}

func (s securityOutput) describeRPC() string {
	switch {
	case s.RPCTLS != "required":
		return "open: whoever reaches an RPC port can join as a broker, and read and change everything"
	case s.RPCTLSRecorded:
		return "protected: mutual TLS, which no flag turns off"
	}
	return "protected: mutual TLS, as long as the brokers are started with it"
}

func (s securityOutput) describeClients() string {
	var gaps []string
	if names := s.Listeners(func(l tags.SecurityListener) bool { return !l.Login }); len(names) > 0 {
		gaps = append(gaps, "no login on "+strings.Join(names, ", "))
	}
	if names := s.Listeners(func(l tags.SecurityListener) bool { return !probe.Encrypted(l) }); len(names) > 0 {
		gaps = append(gaps, "no encryption on "+strings.Join(names, ", "))
	}
	if len(gaps) == 0 {
		return "protected: every listener has TLS and a login"
	}
	return "open: " + strings.Join(gaps, "; ")
}

func (s securityOutput) describeAuthorizer() string {
	switch s.Authorizer {
	case metadata.AuthorizerEnforce:
		return "enforced: clients may do only what an ACL allows"
	case metadata.AuthorizerLog:
		return "logged: every client may read, write and delete everything; brokers record what ACLs would deny"
	}
	return "off: every client may read, write and delete everything"
}

const disksUnknown = "unknown: segment files are not encrypted, so encrypt the volumes; brokers cannot tell whether you have"

func (s securityOutput) describeArchive() string {
	const backups = "; backups are encrypted only with --key-file"
	switch a := s.Archive; {
	case a == nil:
		return "none" + backups
	case a.Point == 0:
		return "no point yet" + backups
	case a.Encryption.Key == "":
		return "open: neither it nor tiered records are encrypted without --archive-key-file on all brokers" + backups
	}
	return s.Archive.Encryption.String() + "; the same holds for tiered records" + backups
}

func (s securityOutput) describeAudit() string {
	for _, b := range s.Brokers {
		if b.AuditProblem != "" {
			return fmt.Sprintf("stalled on broker %d: %s", b.Node, b.AuditProblem)
		}
	}
	switch off := s.Nodes(func(b probe.BrokerSecurity) bool { return b.RPC != nil && !b.Audit }); {
	case len(off) == 0:
		return "on: logins, denials and changes are recorded in the topic " + metadata.AuditTopic
	case len(s.Nodes(func(b probe.BrokerSecurity) bool { return b.Audit })) > 0:
		return fmt.Sprintf("partly on: restart %s with -c millrace.audit.enable=true", probe.NameBrokers(off))
	}
	return "off: brokers record logins, denials and changes with -c millrace.audit.enable=true"
}
