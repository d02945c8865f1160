package txnload

import "github.com/millrace/millrace/internal/testing/durability/rawclient"

var groupCoordinator = rawclient.GroupCoordinator(Group)

// client is one goroutine's share of the load.
type client struct {
	*Load
	*rawclient.Client
}

func (l *Load) newClient() *client { return &client{l, l.cluster.NewClient()} }
