// Package auth has no code. The packages below it decide who a client is and what it may do:
//
//	certs  the PEM files of TLS, their reload, and the principal of a certificate
//	login  the login of a connection, with its delays and outcomes
//	sasl   the mechanisms SCRAM and PLAIN
//	oauth  the mechanism OAUTHBEARER: tokens, and the keys of their provider
//	users  stored users, and the bootstrap file
//	quota  which client quota applies, and a token bucket for each
//	acl    what the ACLs allow a principal
//	audit  the records of logins, denials and changes
//
// A connection gets its principal from certs, or from login, which runs sasl or oauth. Each request
// then passes quota and acl, and audit records the outcome. What a request needs is in
// server/internal/api/access.
package auth
