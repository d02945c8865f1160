// Package differential holds Millrace against Apache Kafka: it sends both the same requests and
// compares the responses field by field. The rule is that Millrace accepts what Kafka accepts,
// unless that would lose data or promise what Millrace does not do.
//
//	make differential
//	make differential GOTESTFLAGS='-run TestRandomLogs -seeds 200'
//	make differential GOTESTFLAGS='-run TestRandomLogs -seed 17 -responses'
//
// The run needs Java 25, and Maven once: Kafka's jars are kept in the user's cache
// directory, or in $KAFKA_LIBS. One Kafka broker runs as a child process, one Millrace broker in
// the test's own; the first scene about security starts a second pair, with login and ACLs.
// TestKafka39 starts a third, with Kafka 3.9, for the versions of requests that Kafka 4 has removed.
// To keep the Kafkas running between runs, start them in a terminal of their own and pass what
// that prints:
//
//	make differential GOTESTFLAGS='-serve -timeout 0'
//	make differential GOTESTFLAGS='-kafka 127.0.0.1:PORT -secure-kafka 127.0.0.1:PORT -run TestProduce'
//
// # What is compared
//
// Every field of a response, and whether there was one: a closed connection is an outcome too.
// Entries of a list are paired by their name, partition or id, in any order. Where error codes
// differ, the fields beside and below them are not reported as well. Record batches are decoded.
// An aborted transaction that begins after the fetched records is ignored, and so is the time of a
// marker. Adjacent ranges of acquired records count as one. An error message is compared by the
// phrases that tools look for (see keyPhrases).
//
// Ids that each broker invents (topics, members, producers, fetch sessions, the cluster, leader
// epochs) are mapped: a test sees and sends Kafka's, and Millrace gets its own in their place.
//
// # Accepted differences
//
// The tables in accepted.md list them, and make docs generates docs/reference/kafka-differences.md
// from those. -differences FILE adds the rows of another file.
//
// A difference without a row fails its test. A run without -run, -skip and -seed also fails for a
// row that never matched, and for a version of an API that both brokers advertise and no test sent.
// [ParseAccepted] describes the columns. The text under "When" is a label that the test passes with
// the request, or is registered with condition (for requests) or outcome (for responses).
//
// # Adding tests
//
// Put them in a file AREA_test.go with the build tag differential. A written scene:
//
//	func TestSomething(t *testing.T) {
//		s := newScene(t)
//		topic := s.createTopic("orders", 2) // names come from s.name, and are the scene's own
//		for _, v := range versions(kmsg.Metadata) {
//			req := kmsg.NewPtrMetadataRequest()
//			req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
//			resp := ask[*kmsg.MetadataResponse](s, at(v, req)) // Kafka's response
//			...
//		}
//	}
//
// s.do is ask for a request that may close the connection. s.connect opens a further connection,
// whose send returns at once, for requests that block. s.eventually repeats a request until the
// brokers agree. After a request that changes metadata the scene waits until both have applied it,
// and after one that ends a transaction until both have written its markers. A transactor makes the
// requests of a transactional producer, a consumer those of a member of a group of KIP-848, and a
// worker those of a member of a share group.
//
// newSecureScene gives a scene on the second pair, whose connections are a superuser's. s.userWith
// creates a user with some ACLs, and returns a connection that has logged in as that user.
//
// A random sequence is a function that prepares a scene and returns the generators of its steps.
// They draw from s.rand only, through pick, s.chance, some and s.anyVersion:
//
//	func TestRandomSomething(t *testing.T) {
//		sequences(t, 10, 50, func(s *scene) []func() { // 10 seeds of 50 steps
//			return []func(){func() { s.do(s.anyVersion(randomRequest(s))) }}
//		})
//	}
//
// A sequence ends early when one broker made a change that the other rejected, since their states
// differ from there on.
package differential
