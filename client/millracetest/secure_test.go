package millracetest_test

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/server/admin"
)

func TestSecure(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3), millracetest.Secure()).For(t)
	cluster.CreateTopic("orders", 1)
	cluster.CreateTopic("salaries", 1)
	billing := cluster.CreateUser("billing", millracetest.Produces("orders"))
	reports := cluster.CreateUser("reports", millracetest.Consumes("orders", "daily"))
	for _, row := range []struct {
		user  millracetest.User
		topic string
		want  error
	}{
		{billing, "orders", nil}, {billing, "salaries", client.ErrDenied}, {reports, "orders", client.ErrDenied},
		{cluster.Admin(), "salaries", nil},
	} {
		err := cluster.Client(row.user.Login()).Produce(t.Context(), &client.Record{Topic: row.topic, Value: []byte("tea")})
		if !errors.Is(err, row.want) {
			t.Errorf("%s to %s: %v, want %v", row.user.Name, row.topic, err, row.want)
		}
	}
	if _, err := cluster.Client(reports.Login()).Offsets(t.Context(), "orders", client.End()); err != nil {
		t.Error(err)
	}
	trust, err := admin.ClientTLS(cluster.CAFile(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Open(t.Context(), cluster.Addrs(), client.WithTLS(trust)); !errors.Is(err, client.ErrLoginRequired) {
		t.Errorf("without a login: %v", err)
	}
	cluster.Restart(cluster.Leader("orders", 0))
	cluster.Expect("orders", "tea")
}
