package main

import (
	"os"
	"testing"
)

func TestBrokerThatCalled(t *testing.T) {
	const noProcess = 0
	listener := listen(t)
	caller := dial(t, listener.Addr().String())
	accepted, err := listener.Accept()
	check(t, err)
	defer accepted.Close()

	broker, err := brokerThatCalled(accepted, []int{noProcess, os.Getpid(), noProcess})
	check(t, err)
	equal(t, broker, 2)

	_, err = brokerThatCalled(accepted, []int{noProcess})
	equal(t, err, errNotABroker)

	check(t, caller.Close())
	_, err = brokerThatCalled(accepted, []int{os.Getpid()})
	equal(t, err, errCallerGone)
}
