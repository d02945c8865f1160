// Package access says what each Kafka request needs, and builds the responses to those that lack it.
// Every row of the API table has a [Rule], and every connection a [Caller].
//
//	caller := access.NewCaller(authorizer, session, recentView)
//	response, err := access.DeleteGroups.Apply(ctx, caller, body, handle)
//
// A rule takes the denied items out of the request before the handler runs, and adds their errors to
// the response afterwards; or it filters a list in the response. It never changes the request, which
// may be handled twice. It judges a resource by name before anything says whether it exists, and
// rejects a topic id that it cannot resolve, because the handler might know it a moment later.
//
// Some handlers ask the Caller themselves. Produce, Fetch, ShareFetch and ShareAcknowledge do so for
// speed, and because a session holds topics that its request does not name. Metadata and
// DescribeTopicPartitions do so because what they create and where a page ends depend on it.
package access
