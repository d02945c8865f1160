package transport

import "github.com/millrace/millrace/replication/metadata"

// Facade is the former name of [GroupTransport].
//
// Deprecated: Use [GroupTransport].
type Facade = GroupTransport

// FacadeConfig is the former name of [GroupConfig].
//
// Deprecated: Use [GroupConfig].
type FacadeConfig = GroupConfig

// NewFacade calls [NewGroupTransport].
//
// Deprecated: Use [NewGroupTransport].
func NewFacade(config GroupConfig) (*GroupTransport, error) { return NewGroupTransport(config) }

// Verdict is the former name of [Liveness].
//
// Deprecated: Use [Liveness].
type Verdict = Liveness

// Verdict calls [Mux.Liveness].
//
// Deprecated: Use [Mux.Liveness].
func (m *Mux) Verdict(node metadata.NodeID) Liveness { return m.Liveness(node) }
