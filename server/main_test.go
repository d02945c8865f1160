package server

import (
	"flag"
	"testing"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/server/internal/network"
)

func TestMain(m *testing.M) {
	flag.Parse()
	network.PoisonReleased = flag.Lookup("test.bench").Value.String() == "" // it would skew results
	goleak.VerifyTestMain(m)
}
