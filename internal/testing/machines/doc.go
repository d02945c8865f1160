// Package machines gives each broker process what a machine of its own would: an address whose links
// can be cut or delayed, and a disk that can fill up or hang. The stories on real
// processes use it.
//
//	err := machines.Prepare()
//	network, err := machines.NewNetwork(3, nil)
//	command = network.Wrap(1, command) // runs in the namespace of broker 1
//	err = network.Lose(100, machines.Both(1, 2)...)
//
// It needs Linux and root. Packets are dropped only in namespaces that it has made.
package machines
