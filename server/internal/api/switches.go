package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// editsMark reports whether an edit of a broker resource is one of a security mark.
func editsMark(e configs.Edit) bool { return configs.IsSecurityMark(e.Name) }

// planBroker is planBrokerConfigs for an alteration that may name security marks. Those that it
// does not name stay as they are, also if it replaces all keys.
func (h *configHandlers) planBroker(view *metadata.View, c *client, a alteration) ([]metadata.Command, *apierror.Error) {
	edits := slices.DeleteFunc(slices.Clone(a.edits), func(e configs.Edit) bool { return !editsMark(e) })
	if len(edits) > 0 && a.name != "" {
		return nil, apierror.New(kerr.InvalidRequest, edits[0].Name+" belongs to the whole cluster: alter it without a broker id")
	}
	marks, err := configs.EditMarks(view, edits)
	if err != nil {
		return nil, apierror.New(kerr.InvalidConfig, err.Error())
	}
	a.edits = slices.DeleteFunc(slices.Clone(a.edits), editsMark)
	others, failure := h.planBrokerConfigs(view, c, a)
	switch {
	case failure != nil || len(marks) == 0:
		return others, failure
	case len(marks)+len(others) > 1: // of which only one might be applied
		return nil, apierror.New(kerr.InvalidRequest, edits[0].Name+" cannot be altered together with other keys")
	}
	if err := view.Try(marks[0]); err != nil {
		return nil, apierror.FromChange(err)
	}
	if set, ok := marks[0].(*metadata.SetSwitches); ok {
		if failure := h.checkSwitches(view, set.Switches); failure != nil {
			return nil, failure
		}
	}
	return marks, nil
}

// checkSwitches rejects new positions of the switches that would lock somebody out, or protect nothing.
func (h *configHandlers) checkSwitches(view *metadata.View, after metadata.Switches) *apierror.Error {
	enforces := after.Authorizer == metadata.AuthorizerEnforce && view.Switches().Authorizer != metadata.AuthorizerEnforce
	if enforces && !view.HasSuperuser() && len(h.configs.Static().SuperUsers()) == 0 {
		return apierror.New(kerr.InvalidConfig, protocol.AuthorizerKey+"=enforce would lock everybody out, because there is no superuser: "+
			"first make one with millrace user create --superuser, --bootstrap-user-file or -c super.users=User:NAME")
	}
	if enforces && h.rpcOpen && !after.RPCTLSRequired {
		return apierror.New(kerr.InvalidConfig, "anybody who reaches a broker's --rpc-addr can join as a broker, and get around the ACLs: "+
			"first give the brokers --certs-dir and run millrace security enforce rpc, or start them with --rpc-tls=off if only brokers can reach that port")
	}
	return nil
}
