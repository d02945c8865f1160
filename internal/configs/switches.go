package configs

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	authorizerClassKey = "authorizer.class.name"
	standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

var switchKeys = []configKey{
	{name: authorizerClassKey, kind: typeString, validate: checkAuthorizerClass, doc: "Kafka's StandardAuthorizer, the only one, stands for millrace.authorizer=enforce on this broker."},
	{name: protocol.AuthorizerKey, kind: typeString, value: "off", oneOf: []string{"off", "log", "enforce"}, dynamic: true, doc: "What brokers do with ACLs: off allows everything, log also records what it would deny, enforce denies it. Altered for the whole cluster; a stricter -c wins on its broker."},
	{name: protocol.RevokedKey, kind: typeList, dynamic: true, doc: "The serial numbers of revoked certificates, in hexadecimal. Kept in the cluster's metadata; altered for the whole cluster."},
	{name: protocol.RPCTLSKey, kind: typeString, nullable: true, validate: checkRPCTLS, dynamic: true, doc: "Set to required, no broker speaks plaintext to another, whatever its --rpc-tls says. Altered for the whole cluster, and for good."},
}

func checkAuthorizerClass(value string) error {
	if value != "" && value != standardAuthorizer {
		return fmt.Errorf("%s=%.120q: Millrace loads no Java classes; for Kafka's ACLs set %s=enforce instead", authorizerClassKey, value, protocol.AuthorizerKey)
	}
	return nil
}

func checkRPCTLS(value string) error {
	if value != protocol.RPCTLSRequired {
		return fmt.Errorf("%s=%.80q: want %s; off and optional are values of a broker's --rpc-tls", protocol.RPCTLSKey, value, protocol.RPCTLSRequired)
	}
	return nil
}

// IsSecurityMark reports whether a broker key is one of the security marks.
func IsSecurityMark(name string) bool {
	return name == protocol.AuthorizerKey || name == protocol.RPCTLSKey || name == protocol.RevokedKey
}

// StaticSwitches returns the switches that -c sets for this broker.
func (s *Broker) StaticSwitches() (switches metadata.Switches) {
	_ = switches.Authorizer.UnmarshalText([]byte(s.static[protocol.AuthorizerKey])) // off if it is not set
	if s.static[authorizerClassKey] != "" {
		switches.Authorizer = metadata.AuthorizerEnforce
	}
	switches.RPCTLSRequired = s.static[protocol.RPCTLSKey] == protocol.RPCTLSRequired
	return switches
}

// switchValues returns the switches that are not in their default position, as keys.
func switchValues(s metadata.Switches) map[string]string {
	values := map[string]string{}
	if s.Authorizer != metadata.AuthorizerOff {
		values[protocol.AuthorizerKey] = s.Authorizer.String()
	}
	if s.RPCTLSRequired {
		values[protocol.RPCTLSKey] = protocol.RPCTLSRequired
	}
	return values
}

// markValues returns the security marks that are set in the metadata, as keys.
func markValues(view *metadata.View) map[string]string {
	values := switchValues(view.Switches())
	if serials := slices.Collect(view.RevokedSerials()); len(serials) > 0 {
		values[protocol.RevokedKey] = strings.Join(serials, ",")
	}
	return values
}

// resolveMark returns the setting of a security mark on this broker: the cluster's, unless the
// broker's own is stricter.
func (s *Broker) resolveMark(key *configKey, view *metadata.View) setting {
	var chain []sourced
	if value, ok := markValues(view)[key.name]; ok {
		chain = append(chain, sourced{key.name, value, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
	}
	if value, ok := switchValues(s.StaticSwitches())[key.name]; ok {
		chain = append(chain, sourced{key.name, value, kmsg.ConfigSourceStaticBrokerConfig})
		if key.name == protocol.AuthorizerKey && s.StaticSwitches().Authorizer > view.Switches().Authorizer {
			slices.Reverse(chain)
		}
	}
	if !key.noDefault() {
		chain = append(chain, sourced{key.name, key.value, kmsg.ConfigSourceDefaultConfig})
	}
	if len(chain) == 0 {
		return setting{source: kmsg.ConfigSourceDefaultConfig}
	}
	return settingOf(chain...)
}

// EditMarks returns the commands for the edits of security marks, or none if nothing would change.
// It does not check the cluster's level.
func EditMarks(view *metadata.View, edits []Edit) (commands []metadata.Command, err error) {
	before := view.Switches()
	set := &metadata.SetSwitches{Switches: before, OnlyStricter: true}
	for _, e := range edits {
		if e.Name == protocol.RevokedKey {
			revoke, err := editRevoked(view, e)
			if err != nil {
				return nil, err
			}
			if len(revoke.Add)+len(revoke.Remove) > 0 {
				commands = append(commands, revoke)
			}
			continue
		}
		if e.Name == protocol.RPCTLSKey && before.RPCTLSRequired && (e.Op != kmsg.IncrementalAlterConfigOpSet || trimValue(*e.Value) != protocol.RPCTLSRequired) {
			return nil, errors.New(protocol.RPCTLSKey + " is required, and that cannot be taken back: every broker has stored it")
		}
		values := map[string]string{}
		if err := applyEdits(values, []Edit{e}, brokerKeys, "broker", nil); err != nil {
			return nil, err
		}
		if e.Name == protocol.RPCTLSKey {
			set.Switches.RPCTLSRequired = values[e.Name] == protocol.RPCTLSRequired
			continue
		}
		set.Switches.Authorizer = metadata.AuthorizerOff
		_ = set.Switches.Authorizer.UnmarshalText([]byte(values[e.Name])) // off if it was deleted
		set.OnlyStricter = set.Switches.Authorizer == before.Authorizer
	}
	if set.Switches != before {
		commands = append(commands, set)
	}
	return commands, nil
}

// editRevoked returns the difference that an edit makes to the revoked certificates.
func editRevoked(view *metadata.View, e Edit) (*metadata.RevokeSerials, error) {
	var named []string
	if e.Op != kmsg.IncrementalAlterConfigOpDelete {
		items := SplitList(trimValue(*e.Value))
		if len(items) > metadata.MaxRevoked {
			return nil, fmt.Errorf("%s has %d items: want at most %d", protocol.RevokedKey, len(items), metadata.MaxRevoked)
		}
		for _, item := range items {
			serial, err := metadata.ParseSerial(item)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", protocol.RevokedKey, err)
			}
			named = append(named, serial)
		}
	}
	revoke := new(metadata.RevokeSerials)
	subtract := e.Op == kmsg.IncrementalAlterConfigOpSubtract
	for serial := range view.RevokedSerials() {
		if e.Op != kmsg.IncrementalAlterConfigOpAppend && slices.Contains(named, serial) == subtract {
			revoke.Remove = append(revoke.Remove, serial)
		}
	}
	if !subtract {
		revoke.Add = slices.DeleteFunc(named, view.Revoked)
	}
	return revoke, nil
}
