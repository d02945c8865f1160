package app

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/replication/metadata"
)

func TestExitCodes(t *testing.T) {
	tests := []struct {
		err  error
		code int
		name string
	}{
		{Usagef("wrong"), ExitUsage, "USAGE"},
		{fmt.Errorf("wrapped: %w", Usagef("wrong")), ExitUsage, "USAGE"},
		{errDeclined, ExitError, "DECLINED"},
		{errors.New("anything"), ExitError, "ERROR"},
		{&client.UnreachableError{Err: errors.New("x")}, ExitUnreachable, "UNREACHABLE"},
		{context.DeadlineExceeded, ExitUnreachable, "TIMEOUT"},
		{kgo.ErrRecordTimeout, ExitUnreachable, "TIMEOUT"},
		{&net.OpError{Op: "read", Err: syscall.ECONNRESET}, ExitUnreachable, "UNREACHABLE"},
		{syscall.EADDRINUSE, ExitError, "ERROR"},
		{fmt.Errorf("wrapped: %w", Advise(errors.New("x"), "y").Named("NAME")), ExitError, "NAME"},
		{client.Typed(kerr.RequestTimedOut), ExitUnreachable, "REQUEST_TIMED_OUT"},
		{client.Typed(kerr.LeaderNotAvailable), ExitUnreachable, "LEADER_NOT_AVAILABLE"},
		{client.Typed(kerr.CoordinatorNotAvailable), ExitUnreachable, "COORDINATOR_NOT_AVAILABLE"},
		{client.Typed(kerr.NotController), ExitUnreachable, "NOT_CONTROLLER"},
		{fmt.Errorf("%w: %w", kgo.ErrRecordTimeout, client.Typed(kerr.NotEnoughReplicas)), ExitUnreachable, "NOT_ENOUGH_REPLICAS"},
		{fmt.Errorf("%w for 3 records", client.ErrOutcomeUnknown), ExitUnreachable, "OUTCOME_UNKNOWN"},
		{errors.Join(client.ErrOutcomeUnknown, client.Typed(kerr.TopicAuthorizationFailed)), ExitDenied, "TOPIC_AUTHORIZATION_FAILED"},
		{client.Typed(kerr.UnknownTopicOrPartition), ExitError, "UNKNOWN_TOPIC_OR_PARTITION"},
		{client.Typed(kerr.TopicAuthorizationFailed), ExitDenied, "TOPIC_AUTHORIZATION_FAILED"},
		{client.Typed(kerr.SaslAuthenticationFailed), ExitDenied, "SASL_AUTHENTICATION_FAILED"},
		{Advise(client.Typed(kerr.ClusterAuthorizationFailed), "ask"), ExitDenied, "CLUSTER_AUTHORIZATION_FAILED"},
		{fmt.Errorf("several: %w", errors.Join(errors.New("x"), client.Typed(kerr.GroupAuthorizationFailed))), ExitDenied, "GROUP_AUTHORIZATION_FAILED"},
	}
	for _, test := range tests {
		if code, name := Classify(test.err); code != test.code || name != test.name {
			t.Errorf("%v: %d %s, want %d %s", test.err, code, name, test.code, test.name)
		}
	}
}

func TestHintAboutTheLevel(t *testing.T) {
	err := metadata.MinLevel.Require(metadata.NewestLevel, "a feature")
	const want = "see where the upgrade stands: " + SeeUpgrade
	if got := (&App{}).HintFor(err); got != want {
		t.Errorf("hint is %q, want %q", got, want)
	}
	if code, _ := Classify(err); code != ExitError {
		t.Errorf("exit code is %d", code)
	}
}
