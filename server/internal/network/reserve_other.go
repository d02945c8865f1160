//go:build !linux && !darwin

package network

import "net"

// Reserve listens at once on this system: clients wait until [Listener.Start].
func Reserve(network, address string) (net.Listener, error) {
	return net.Listen(network, address)
}
