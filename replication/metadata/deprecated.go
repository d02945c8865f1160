package metadata

import "github.com/millrace/millrace/segment"

// Found is the former name of [BootstrapCluster].
//
// Deprecated: Use [BootstrapCluster].
type Found = BootstrapCluster

// FoundWithout is the former name of [BootstrapWithout].
//
// Deprecated: Use [BootstrapWithout].
type FoundWithout = BootstrapWithout

// EndFounding is the former name of [EndBootstrap].
//
// Deprecated: Use [EndBootstrap].
type EndFounding = EndBootstrap

// BrokerFilled is the former name of [InitialRebalanceDone].
//
// Deprecated: Use [InitialRebalanceDone].
type BrokerFilled = InitialRebalanceDone

// Founding is the former name of [View.Bootstrapping].
//
// Deprecated: Use [View.Bootstrapping].
func (v *View) Founding() (progress string, founding bool) { return v.Bootstrapping() }

// HeirOf is the former name of [Partition.RecoverySource].
//
// Deprecated: Use [Partition.RecoverySource].
func (p Partition) HeirOf(r Replica) (survivor uint64, term segment.Term, ok bool) {
	return p.RecoverySource(r)
}
