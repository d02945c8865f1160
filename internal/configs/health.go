package configs

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

const (
	avoidImpairedKey = "millrace.impaired.avoid.enable"
	replaceAfterKey  = "millrace.rebalance.replace.after.ms"
)

// Responses returns how the cluster responds to brokers that are impaired or down.
func (s *Broker) Responses(view *metadata.View) policies.Responses {
	responses := policies.Responses{AvoidImpaired: s.text(avoidImpairedKey) == "true"}

	after := s.Number(replaceAfterKey)
	if after >= 0 && s.Rebalance.Fill && !s.keepsOldReplacement(view) {
		responses.ReplaceAfter = milliseconds(after)
	}
	return responses
}

// keepsOldReplacement reports whether replaceAfterKey defaults to never, as it does in a cluster that was
// founded without the key. An upgrade must not begin to copy a broker's data that nobody has planned for.
func (s *Broker) keepsOldReplacement(view *metadata.View) bool {
	key, _ := findKey(brokerKeys, replaceAfterKey)
	return s.resolve(key).source == kmsg.ConfigSourceDefaultConfig && view.FirstLevel() < metadata.HealthLevel
}
