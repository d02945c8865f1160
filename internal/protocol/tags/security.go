package tags

// Security is the part of a broker's status that "millrace security status" shows.
type Security struct {
	Listeners []SecurityListener `json:"listeners"`
	RPC       RPCSecurity        `json:"rpc"`
	// Audit is whether the audit is on, and AuditProblem why it writes nothing.
	Audit        bool   `json:"audit"`
	AuditProblem string `json:"audit_problem,omitempty"`

	// RPCTLSRecorded is whether the metadata requires TLS between brokers.
	RPCTLSRecorded bool   `json:"rpc_tls_recorded"`
	Authorizer     string `json:"authorizer"` // the mode in force on this broker
	HasSuperuser   bool   `json:"has_superuser"`
}

// SecurityListener is a listener for clients.
type SecurityListener struct {
	Name        string `json:"name"`
	Protocol    string `json:"protocol"`
	Address     string `json:"address"` // the bound one
	Login       bool   `json:"login"`   // every client has logged in, or shown a certificate
	Connections int    `json:"connections"`
}

// RPCSecurity is a broker's view of its RPC port.
type RPCSecurity struct {
	// Mode is the one in force: off, optional or required.
	Mode string `json:"mode"`
	// Problem is why the broker's certificate does not serve between brokers.
	Problem string `json:"problem,omitempty"`
	Links   []Link `json:"links"` // one for each other registered broker
	// TLS and Plaintext count the open connections.
	TLS       int `json:"tls_connections"`
	Plaintext int `json:"plaintext_connections"`
}

// Link describes all connections with one other broker.
type Link struct {
	Node     int32  `json:"node"`
	Protocol string `json:"protocol"`          // tls, plaintext or down
	Problem  string `json:"problem,omitempty"` // why TLS failed
}
