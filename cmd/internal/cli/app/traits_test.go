package app

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
)

func TestErrorsFollowTheTraits(t *testing.T) {
	needs := Traits{Needs: Needs{TxnID: "Describe", Cluster: "Alter"}}
	for _, test := range []struct {
		traits Traits
		err    error
		text   string
		said   bool
	}{
		{needs, client.Typed(kerr.TransactionalIDAuthorizationFailed), `lacks Describe on transactional id "till"`, true},
		{needs, client.Typed(kerr.ClusterAuthorizationFailed), "lacks Alter on the cluster", true},
		{Traits{}, client.Typed(kerr.ClusterAuthorizationFailed), "lacks", false},
		{Traits{}, client.ErrOutcomeUnknown, "write them twice", true},
		{Traits{ChangesMetadata: true}, client.ErrOutcomeUnknown, "write them twice", false},
	} {
		var said strings.Builder
		Run([]string{"fail", "till"}, Environment{Context: t.Context(), Err: &said}, func(a *App) *cobra.Command {
			root := &cobra.Command{Use: "millrace"}
			root.AddCommand(a.Declare(test.traits, &cobra.Command{Use: "fail", RunE: func(*cobra.Command, []string) error { return test.err }}))
			a.Attach(root)
			return root
		})
		if strings.Contains(said.String(), test.text) != test.said {
			t.Errorf("with %+v, %q should be said: %t\n%s", test.traits, test.text, test.said, &said)
		}
	}
}
