package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/security"
)

// initExisting is security init --existing.
func initExisting(ctx context.Context, a *app.App, args []string, layout security.Layout) error {
	const example = "such as: millrace security init secure --existing -b m1.example.com:9092"
	switch {
	case len(args) != 1 || args[0] == "":
		return app.Usagef("--existing takes a directory and no host, since it asks the cluster for those").WithHint(example)
	case layout.DataDir != "":
		return app.Usagef("--existing keeps each broker's data directory").WithHint("leave --data-dir out")
	case layout.ClientCertificates:
		return app.Usagef("--existing adds only a listener for passwords").WithHint("leave --client-certs out; millrace security cert client shows how to add the other later")
	}
	var running []security.Broker
	err := a.Request(ctx, func(ctx context.Context, c *client.Client) (err error) {
		running, err = askRunningBrokers(ctx, c)
		return err
	})
	if errors.Is(err, client.ErrUnreachable) {
		return app.Advise(err, "--existing asks a running cluster: name one of its brokers with -b HOST:PORT")
	} else if err != nil {
		return err
	}
	brokers, err := security.PlanMigration(running, layout)
	if err != nil {
		return app.Usagef("%s", err)
	}
	dir := security.Dir(args[0])
	if err := dir.Init(brokers...); err != nil {
		return explainInit(dir, err)
	}
	view := newInitView(dir, brokers)
	return a.Print(view, func(w io.Writer) {
		view.writeSummary(w)
		writeMigration(a, w, dir, brokers)
	})
}

// askRunningBrokers returns how each broker of a cluster without TLS was started.
func askRunningBrokers(ctx context.Context, c *client.Client) (running []security.Broker, err error) {
	reports, err := probe.AskEach(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		if err := checkMigration(node, reports[node]); err != nil {
			return nil, err
		}
	}
	// The bootstrap file would replace this user's password.
	if users, err := app.Service(c).Users(ctx); err != nil {
		return nil, app.ExplainAdmin(ctx, c, err)
	} else if slices.ContainsFunc(users, func(u admin.User) bool { return u.Name == security.Admin }) {
		return nil, app.Advise(fmt.Errorf("the cluster has a user %s, who would get another password", security.Admin),
			"make a superuser of another name, and delete this one with: millrace user delete "+security.Admin)
	}
	known, err := app.Service(c).Brokers(ctx)
	if err != nil {
		return nil, app.ExplainAdmin(ctx, c, err)
	}
	var join []string
	for _, k := range known {
		r := reports[k.ID]
		if r == nil { // it has joined meanwhile
			return nil, checkMigration(k.ID, r)
		}
		host, _, _ := net.SplitHostPort(k.Address)
		b := security.Broker{ID: k.ID, Hosts: []string{host}, RPCAddr: r.RPCListen, HTTPAddr: cmp.Or(r.HTTP, "none")}
		for _, peer := range r.Brokers {
			if peer.Node == k.ID && peer.RPC != b.RPCAddr {
				b.RPCAdvertise = peer.RPC
			}
		}
		if err := askStartup(ctx, c, &b); err != nil {
			return nil, fmt.Errorf("read the settings of broker %d: %w", b.ID, err)
		}
		running, join = append(running, b), append(join, cmp.Or(b.RPCAdvertise, b.RPCAddr))
	}
	for i := 0; i < len(running) && len(running) > 1; i++ {
		running[i].Join = join
	}
	return running, nil
}

// checkMigration says why a broker's settings cannot be written. r is nil for one that is away.
func checkMigration(node int32, r *tags.BrokerStatus) error {
	switch {
	case r == nil:
		return app.Advise(fmt.Errorf("broker %d does not respond, and only it knows its settings", node),
			"start it, or decommission it if it is gone; see: millrace cluster health")
	case !r.CertificatesExpire.IsZero():
		return app.Advise(fmt.Errorf("broker %d has certificates already, and would not trust a second CA", node), "see the next step: "+seeSecurity)
	}
	return nil
}

// askStartup fills in the data directory, the rack and the settings with which a broker was started.
func askStartup(ctx context.Context, c *client.Client, b *security.Broker) error {
	// A value that was altered since hides the one of the start, which only the synonyms show.
	query := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeBroker, Names: []string{strconv.Itoa(int(b.ID))}, Synonyms: true}
	described, err := query.Ask(ctx, c.Kgo().Broker(int(b.ID)))
	if err != nil {
		return err
	}
	b.Settings = map[string]string{}
	for _, resource := range described {
		if err := kerr.ErrorForCode(resource.ErrorCode); err != nil {
			return app.Refused("", resource.ErrorMessage, err)
		}
		for _, config := range resource.Configs {
			for _, s := range config.ConfigSynonyms {
				if s.Source == kmsg.ConfigSourceStaticBrokerConfig && s.Value != nil {
					b.Settings[s.Name] = *s.Value
				}
			}
		}
	}
	b.DataDir, b.Rack = b.Settings["log.dirs"], b.Settings["broker.rack"]
	for _, key := range []string{"log.dirs", "log.dir", "broker.rack", "node.id", "broker.id"} {
		delete(b.Settings, key)
	}
	if b.DataDir == "" || b.Settings["listeners"] == "" {
		return errors.New("it does not tell its data directory and listeners")
	}
	return nil
}

func writeMigration(a *app.App, w io.Writer, dir security.Dir, brokers []security.Broker) {
	old := "-b " + app.ShellWord(a.Brokers[0])
	fmt.Fprint(w, "KAFKA is a new listener; the old ones stay. Each millrace.yaml has the broker's id, data\n",
		"directory, addresses and -c settings. Drop the old flags and variables for those, and keep all others,\n",
		"such as --archive, --expect-cluster and --memory.\n\n")
	fmt.Fprint(w, "1. Restart the brokers with their files, one at a time:\n\n")
	if !onThisMachine(brokers[0]) {
		writeCopies(w, dir, brokers)
	}
	writeServerCommands(w, dir, brokers)
	fmt.Fprintf(w, "   millrace cluster health --exit-when-healthy %s   # after each\n", old)
	fmt.Fprintf(w, "\n2. Require TLS between the brokers, which then create %s, and log in:\n\n", security.Admin)
	fmt.Fprintf(w, "   millrace security enforce rpc %s\n   %s\n", old, importCommand(dir, dir.AdminFiles()))
	fmt.Fprintf(w, "\n3. Create users and ACLs, and move the clients. This always names the next step:\n\n   %s\n", seeSecurity)
	fmt.Fprintf(w, "\n4. Restart the brokers with %s, which closes the old listeners.\n", filepath.Base(dir.FinalConfigFile(0)))
}
