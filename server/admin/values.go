package admin

import "github.com/millrace/millrace/replication/metadata"

// AuthorizerMode is what brokers do with ACLs.
type AuthorizerMode = metadata.AuthorizerMode

// The modes of the authorizer.
const (
	AuthorizerOff     = metadata.AuthorizerOff     // everything is allowed
	AuthorizerLog     = metadata.AuthorizerLog     // what the ACLs deny is only reported
	AuthorizerEnforce = metadata.AuthorizerEnforce // what the ACLs deny is rejected
)

// Switches are a cluster's security switches: its Authorizer, and whether RPCTLSRequired.
type Switches = metadata.Switches

// Mechanism is a kind of SCRAM credential.
type Mechanism = metadata.Mechanism

// The mechanisms.
const (
	ScramSHA256 = metadata.ScramSHA256
	ScramSHA512 = metadata.ScramSHA512
)
