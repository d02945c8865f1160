package security

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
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
				return a.Print(out, out.write)
			})
		},
	}
}

func encrypted(l tags.SecurityListener) bool { return strings.HasSuffix(l.Protocol, "SSL") }

// securityOutput is the JSON of security status.
type securityOutput struct {
	// RPCTLS and Authorizer are those of the least strict broker that has reported.
	RPCTLS         string                  `json:"rpc_tls"`
	RPCTLSRecorded bool                    `json:"rpc_tls_recorded"`
	Authorizer     metadata.AuthorizerMode `json:"authorizer"`
	HasSuperuser   bool                    `json:"has_superuser"`
	NextStep       string                  `json:"next_step"`
	Brokers        []securityBrokerOutput  `json:"brokers"`

	level metadata.Level
}

type securityBrokerOutput struct {
	Node int32 `json:"node"`
	Up   bool  `json:"up"`
	// RPCAddress is the one with which the broker has registered.
	RPCAddress string `json:"rpc_address"`
	// RPC is nil, and the fields after it are empty, for a broker that has not reported.
	RPC                *tags.RPCSecurity       `json:"rpc"`
	Listeners          []tags.SecurityListener `json:"listeners"`
	HTTP               string                  `json:"http"` // none, http or https
	CertificatesExpire time.Time               `json:"certificates_expire,omitzero"`
	Audit              bool                    `json:"audit"`
	AuditProblem       string                  `json:"audit_problem,omitempty"` // why no record is written
}

// askSecurity asks every broker. It needs no metadata quorum.
func askSecurity(ctx context.Context, c *client.Client) (securityOutput, error) {
	reports, err := probe.AskEach(ctx, c)
	if err != nil {
		return securityOutput{}, err
	}
	return summarizeSecurity(reports), nil
}

// rpcModes are the values of --rpc-tls, the least strict first.
var rpcModes = []string{"off", "optional", "required"}

// summarizeSecurity merges the brokers' reports; that of a broker that is away is nil.
func summarizeSecurity(reports map[int32]*tags.BrokerStatus) (out securityOutput) {
	addresses := map[int32]string{}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		r := reports[node]
		b := securityBrokerOutput{Node: node, Up: r != nil, Listeners: []tags.SecurityListener{}}
		if r != nil && r.Security != nil {
			s := r.Security
			b.RPC, b.Listeners, b.CertificatesExpire, b.HTTP = &s.RPC, s.Listeners, r.CertificatesExpire, httpScheme(r)
			b.Audit, b.AuditProblem = s.Audit, s.AuditProblem
			first := out.RPCTLS == ""
			if first || slices.Index(rpcModes, s.RPC.Mode) < slices.Index(rpcModes, out.RPCTLS) {
				out.RPCTLS = s.RPC.Mode
			}
			var mode metadata.AuthorizerMode
			_ = mode.UnmarshalText([]byte(s.Authorizer)) // a mode that this version lacks counts as off
			if first || mode < out.Authorizer {
				out.Authorizer = mode
			}
			out.RPCTLSRecorded, out.HasSuperuser = out.RPCTLSRecorded || s.RPCTLSRecorded, out.HasSuperuser || s.HasSuperuser
			out.level = max(out.level, metadata.Level(r.Level))
			for _, peer := range r.Brokers {
				addresses[peer.Node] = peer.RPC
			}
		}
		out.Brokers = append(out.Brokers, b)
	}
	for i := range out.Brokers {
		out.Brokers[i].RPCAddress = addresses[out.Brokers[i].Node]
	}
	out.NextStep = cmp.Or(out.nextForBrokers(), out.nextForClients(), "none")
	return out
}

func httpScheme(r *tags.BrokerStatus) string {
	switch {
	case r.HTTP == "":
		return "none"
	case r.HTTPS:
		return "https"
	}
	return "http"
}

func (s securityOutput) nodes(match func(securityBrokerOutput) bool) (nodes []int32) {
	for _, b := range s.Brokers {
		if match(b) {
			nodes = append(nodes, b.Node)
		}
	}
	return nodes
}

// listeners returns the names of the listeners that match on any broker.
func (s securityOutput) listeners(match func(tags.SecurityListener) bool) (names []string) {
	for _, b := range s.Brokers {
		for _, l := range b.Listeners {
			if match(l) && !slices.Contains(names, l.Name) {
				names = append(names, l.Name)
			}
		}
	}
	return names
}

// problems returns what keeps the brokers' certificates and links from working, the causes first.
func (s securityOutput) problems() []string {
	var own, links []string
	for _, b := range s.Brokers {
		if b.RPC == nil || b.RPC.Mode == "off" || len(b.RPC.Links) == 0 {
			continue
		}
		if b.RPC.Problem != "" {
			own = append(own, fmt.Sprintf("broker %d: %s", b.Node, b.RPC.Problem))
		}
		for _, l := range b.RPC.Links {
			if l.Problem != "" {
				links = append(links, fmt.Sprintf("broker %d to broker %d: %s", b.Node, l.Node, l.Problem))
			}
		}
	}
	return append(own, links...)
}

// nextForBrokers returns the next step toward a closed RPC port, or "". Passwords and ACLs are
// worth nothing before that.
func (s securityOutput) nextForBrokers() string {
	away := s.nodes(func(b securityBrokerOutput) bool { return !b.Up })
	silent := s.nodes(func(b securityBrokerOutput) bool { return b.RPC == nil })
	off := s.nodes(func(b securityBrokerOutput) bool { return b.RPC != nil && b.RPC.Mode == "off" })
	switch problems := s.problems(); {
	case len(away) > 0:
		return fmt.Sprintf("start %s, or decommission %s if gone for good", probe.NameBrokers(away), app.Plural(len(away), "it", "them"))
	case len(silent) > 0:
		return fmt.Sprintf("%s did not report: upgrade %s", probe.NameBrokers(silent), app.Plural(len(silent), "it", "them"))
	case s.level < metadata.SecurityLevel:
		return "finish the upgrade: " + app.SeeUpgrade
	case len(off) == len(s.Brokers):
		return "write certificates and settings: millrace security init --existing --help"
	case len(off) > 0:
		return fmt.Sprintf("restart %s%s with --certs-dir and --rpc-tls=optional", probe.NameBrokers(off), app.Plural(len(off), "", ", one at a time,"))
	case len(problems) > 0:
		return problems[0]
	case s.RPCTLS != "required", !s.RPCTLSRecorded && len(s.Brokers) > 1:
		return "close the RPC port to plaintext for good: millrace security enforce rpc"
	}
	return ""
}

// nextForClients returns the next step toward clients that log in and are authorized, or "".
func (s securityOutput) nextForClients() string {
	open := s.listeners(func(l tags.SecurityListener) bool { return !encrypted(l) })
	plainHTTP := s.nodes(func(b securityBrokerOutput) bool { return b.HTTP == "http" })
	switch {
	case len(s.listeners(func(l tags.SecurityListener) bool { return l.Login })) == 0:
		return "give clients a listener with a login: add SASL_SSL://:9093 to the key listeners of each broker"
	case !s.HasSuperuser:
		return "make the first superuser: restart a broker with --bootstrap-user-file"
	case s.Authorizer == metadata.AuthorizerOff:
		return "create users, then record what ACLs would deny: millrace security authorizer log"
	case s.Authorizer == metadata.AuthorizerLog:
		return "move the clients to a login and create their ACLs (millrace acl suggest), then: millrace security enforce acls"
	case len(open) > 0:
		return fmt.Sprintf("take %s out of the key listeners, and restart the brokers one at a time", strings.Join(open, ", "))
	case len(plainHTTP) > 0:
		return fmt.Sprintf("unless a proxy adds TLS, restart %s without --http-tls=false", probe.NameBrokers(plainHTTP))
	}
	return ""
}

func (s securityOutput) write(w io.Writer) {
	if s.RPCTLS != "" {
		fmt.Fprintf(w, "BROKERS    %s\nCLIENTS    %s\nACLS       %s\n", s.describeRPC(), s.describeClients(), s.describeAuthorizer())
		fmt.Fprintf(w, "AUDIT      %s\n", s.describeAudit())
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
	if problems := s.problems(); len(problems) > 0 {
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
	if names := s.listeners(func(l tags.SecurityListener) bool { return !l.Login }); len(names) > 0 {
		gaps = append(gaps, "no login on "+strings.Join(names, ", "))
	}
	if names := s.listeners(func(l tags.SecurityListener) bool { return !encrypted(l) }); len(names) > 0 {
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

func (s securityOutput) describeAudit() string {
	for _, b := range s.Brokers {
		if b.AuditProblem != "" {
			return fmt.Sprintf("stalled on broker %d: %s", b.Node, b.AuditProblem)
		}
	}
	switch off := s.nodes(func(b securityBrokerOutput) bool { return b.RPC != nil && !b.Audit }); {
	case len(off) == 0:
		return "on: logins, denials and changes are recorded in the topic " + metadata.AuditTopic
	case len(s.nodes(func(b securityBrokerOutput) bool { return b.Audit })) > 0:
		return fmt.Sprintf("partly on: restart %s with -c millrace.audit.enable=true", probe.NameBrokers(off))
	}
	return "off: brokers record logins, denials and changes with -c millrace.audit.enable=true"
}
