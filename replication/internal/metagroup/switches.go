package metagroup

import (
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/metadata"
)

// A broker needs the security switches before it has read the metadata, and a recovery of the
// metadata may lose their last change. So node.json has a copy, with the version at which it was
// taken. A copy follows every view of that version or a higher one. If it is still ahead when the
// broker has caught up, the metadata has lost a change, and the broker restores it.

// Switches returns the stricter of the switches in the metadata and those in node.json. It neither
// locks nor allocates.
func (m *Group) Switches() metadata.Switches {
	return m.View().Switches().Stricter(m.entries.switches.Load().Switches)
}

// followSwitches saves the switches of a view that is about to be published. followLevel has raised
// FORMAT by then, so no release that does not know them opens this node.json.
func (m *Group) followSwitches(view *metadata.View) error {
	if view.SwitchesVersion() == 0 {
		return nil
	}
	saved := *m.entries.switches.Load()
	next := datadir.SavedSwitches{Switches: view.Switches(), Version: view.SwitchesVersion()}
	next.RPCTLSRequired = next.RPCTLSRequired || saved.RPCTLSRequired
	if next.Version < saved.Version || next == saved {
		return nil
	}
	err := m.writePatiently("the security switches cannot be saved", m.config.MakeRoom, func() error { return m.node.SaveSwitches(next) })
	if err == nil {
		m.entries.switches.Store(&next)
		m.logger.Info("the cluster's security switches", "authorizer", next.Authorizer, "rpc_tls_required", next.RPCTLSRequired)
	}
	return err
}

// bootstrapSwitches commits Config.BootstrapSwitches. No broker has registered, so no client has
// seen the cluster without them.
func (m *Group) bootstrapSwitches(in *instance) error {
	view := m.View()
	if m.config.BootstrapSwitches == (metadata.Switches{}) || view.SwitchesVersion() > 0 {
		return nil
	}
	return m.commitOwn(m.ctx, in, &metadata.SetSwitches{Switches: m.config.BootstrapSwitches})
}
