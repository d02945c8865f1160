// Package internal has no code. The folders below it are the components of a broker, which package server
// wires together. A Kafka request passes these:
//
//	network    listeners, connections and the response writer; it knows only a Handler
//	wire       framing, and the schemas of requests
//	admission  the memory that requests and responses may take
//	auth       who a client is, and what it may do
//	api        the table of APIs, the chain around it, and the handlers
//	routing    which broker serves a partition
//	nearest    which replica serves a consumer that names its rack
//	apierror   errors as Kafka's codes
//
// Groups and transactions keep their state in internal topics:
//
//	coordinator    runs a state machine over such a topic
//	groups         the coordinator of all groups, with committed offsets and the classic protocol
//	consumergroup  the state machine of a group of KIP-848
//	assignor       which member of such a group gets which partitions
//	queue          share groups
//	transactions   the transaction coordinator
//	txnrpc         its two calls between brokers: verification and markers
//
// These serve topics:
//
//	topics     creates topics and partitions, and lists the internal ones
//	registry   the schema registry, and the validation of produced records
//	archiver   keeps the archive up to date, and reads tiered partitions
//	keyindex   the version of each key in a keyed topic
//	scheduler  delivers scheduled records
//	readers    how far the default retention may go, and for whom it waits
//
// These show the broker to people:
//
//	http     the HTTP port: health, metrics, the HTTP API, the REST Proxy and the console
//	clients  who uses the broker, and what each does wrong
//	lag      how far groups are behind
//	metrics  the counts of requests, records and bytes
//	logging  the log's keys and levels
//	redact   takes the topics that a caller may not describe out of reports
//
// Several of the above use these:
//
//	relay        sends a Kafka request to any broker, in the name of a caller of this one
//	peerdial     connects to other brokers, also while name servers fail
//	namepattern  regular expressions from clients, bounded and matched against whole names
package internal
