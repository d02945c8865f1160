// Package http has no code. The packages below it serve a broker's HTTP port:
//
//	monitoring    the HTTP server, with health checks, metrics and profiles
//	web           the guard of the next three: logins, cookies, bounds on bodies and streams
//	rest          the HTTP API, under /api/v1/
//	restproxy     Confluent's REST Proxy API
//	console       the pages under /ui/
//	gateway       writes and reads records for a caller that has no Kafka client
//	history       an hour of rates and lag, for the console
//	schemaroutes  the schema registry's API
//
// A request passes monitoring and web, and reaches rest, restproxy or console. Those call gateway,
// which sends Kafka requests in the caller's name through server/internal/relay. So ACLs, quotas and
// the audit apply as to any client.
package http
