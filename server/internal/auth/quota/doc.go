// Package quota applies Kafka's client quotas on one broker. A [Manager] reads them from the
// metadata, and keeps a token bucket for each user, client id or address that has one.
//
//	manager := quota.New(view, logger)
//	connection := manager.Connection()          // for each connection
//
//	usage := connection.Begin(user, clientID)   // for each request
//	usage.Charge(quota.ProducedBytes, 4096)
//	response.SetThrottle(usage.ThrottleMillis())
//
//	delay := connection.Delay()                 // before the next request is read
//
// A request is charged after the fact, so a bucket may fall below zero. The connection is then not
// read until the bucket would be at zero again (KIP-219). A client to which no quota applies costs
// neither a lock nor an allocation.
//
// [Describe] and [Alterations] give the requests of keys 48 and 49 their meaning.
package quota
