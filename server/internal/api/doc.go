// Package api serves the Kafka APIs. Its [Dispatcher] is the [network.Handler] of a broker's client
// listener.
//
//	dispatcher := api.New(deps)
//	go dispatcher.Run(ctx)
//	listener := network.NewListener(socket, api.ListenerConfig(dispatcher, deps))
//
// The caller must also run deps.Router, and calls [Dispatcher.Close] after the listener has closed
// its connections.
//
// # The table and the chain
//
// One table has a row for each API, with its versions, its policy and its handler. Every request
// passes one chain before its handler, and again before its response is written:
//
//	authenticate ─► throttle ─► authorize ─► meter ─► handler
//
// A handler is a method of a small struct that holds only what its group of APIs needs. Produce and
// Fetch have packages of their own. Most APIs of consumer groups have no handler here: their rows
// forward to package groups.
//
// Package access says what each request needs. Packages acls and share serve the APIs about ACLs and share
// groups, and markers appends the markers that end transactions.
//
// # Adding an API
//
// Add a row to table.go, a file named after the key with the handler, the request's schema to
// package wire, and a script to testdata/apis. The tests play each script in every version, and
// fail unless it shows what each field does or says why the field does nothing. The row names
// its rule in package access, which the tests hold against every version without further work. If
// the API stores something new, its handler requires a level: see "Adding a level" in
// docs/internals/metadata.md. Then run make docs.
package api
