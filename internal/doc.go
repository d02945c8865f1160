// Package internal has no code. The folders below it are what several top folders share. Of them, only
// inprocess and the packages for tests link the broker.
//
// The SDK may import these, which link nothing of the broker:
//
//	protocol   the names on which brokers and clients agree; tags has our fields in Kafka's messages
//	rules      decisions that the SDK, the commands and the broker must make alike
//	ops        builds Kafka requests and reads their responses, once for all front ends
//	httpguard  the limits of an HTTP address that strangers may reach
//	readwatch  notices reads of files that hang or fail
//	bom        turns a saved text into UTF-8, by its byte order mark
//	rawjson    walks JSON without copying it
//	plural     numbers of things in words
//	timeutil   waiting with a context
//
// The broker shares these with the commands:
//
//	configs       every setting of a broker, topic or group, and how its value is resolved
//	schema        schemaformat parses and validates, schemacodec makes JSON of records, schemacopy copies
//	archive       the format of backups and of the archive; store is a directory or a bucket; keyfile has its keys
//	deadletter    sends the dead letters of a redrive, and knows which were sent
//	search        what a search across topics matches and keeps
//	aggregate     counts and sums of records by group and window
//	calendar      when a scheduled record is due: cron, intervals and time zones
//	recordfilter  filter expressions
//	recordtext    records as lines of JSON
//	versions      says whether its version keeps a broker from serving
//	fstype        the type of a directory's file system
//
// These are clients of a cluster:
//
//	tools      mirror and backup; transfer is what they share, and copier moves their records
//	benchdata  the values that benchmarks send
//
// These run and check brokers:
//
//	inprocess   brokers in one process, for dev and tests; hook replaces their building blocks
//	unsynced    their file system, whose syncs do nothing
//	invariants  switches on a replica's checks of itself
//	planted     switches for the deliberate bugs that the tests must find
//	testing     the test rig
package internal
