package story

// A secure cluster.
const (
	// UseSecurity comes before Begin. The brokers then have the files of millrace security init: TLS on
	// all ports, a login, and ACLs. Clients log in as a user whom ACLs allow everything.
	UseSecurity Kind = "use TLS, logins and ACLs"
)
