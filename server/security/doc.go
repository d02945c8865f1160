// Package security writes what a secure cluster and its clients need: a CA, a directory for each
// broker, and the files of a first superuser. It works offline. The commands "millrace security
// init" and "millrace security cert" are built on it.
//
// A program that embeds brokers uses it like this:
//
//	dir := security.Dir("secure")
//	err := dir.Init(security.Broker{ID: 1, Hosts: []string{"db1.example.com"}})
//	broker, err := server.Open(ctx, server.Config{
//		NodeID: 1, CertsDir: dir.Node(1), BootstrapUserFile: dir.BootstrapUserFile(1),
//	})
//	config, password, err := dir.AdminLogin()
//	c, err := client.Open(ctx, addrs, client.WithTLS(config), client.WithSCRAM(security.Admin, password))
//
// The directory holds:
//
//	ca.crt          the CA's certificate, for every client
//	ca/             the CA's key, which goes to no broker, and the certificates that were replaced
//	node-ID/        millrace.yaml, ca.crt, node.crt, node.key and admin.user: all that a broker needs
//	secrets.yaml    in place of those after [Dir.InitKubernetes]: the Secrets of the Helm chart
//	admin/          admin.password, ca.crt, and the files of clients that log in as the superuser
//	clients/NAME/   client.crt, client.key, ca.crt, and the files of clients that show this certificate
//
// The files of clients are client.yaml for millrace, java.properties for Kafka's scripts and Java,
// and librdkafka.properties for kcat and the clients that are built on librdkafka.
package security
