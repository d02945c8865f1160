package main

import (
	"testing"

	"github.com/millrace/millrace/client/examples/internal/exampletest"
)

func TestAccounts(t *testing.T) {
	exampletest.Run(t, run, "is paid, and its reminder is canceled", "is not paid: the balance is too low",
		"\n300 cents are left", "a1, please pay 700 cents")
}
