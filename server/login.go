package server

import (
	"strings"

	"github.com/millrace/millrace/server/internal/configs"
	"github.com/millrace/millrace/server/internal/login"
	"github.com/millrace/millrace/server/internal/network"
)

// saslConfig returns the login of a listener whose protocol has one. Open has checked its settings.
func (b *Broker) saslConfig(l configs.Listener) *network.SASL {
	settings, _ := l.SASL()
	if len(settings.Withheld) > 0 {
		b.config.Logger.Warn("a mechanism is off, because it would send secrets without TLS; to accept that, name it in the listener's own key",
			"listener", l.Name, "mechanism", strings.Join(settings.Withheld, ","), "config", l.Key("sasl.enabled.mechanisms"))
	}
	o := login.Options{Listener: l.Name, MaxBytes: settings.MaxBytes, FailureDelay: settings.FailureDelay}
	for _, name := range settings.Mechanisms {
		o.Offers = append(o.Offers, login.Offer{Mechanism: b.logins.ByPassword(name), MaxLifetime: l.MaxLifetime(name)})
	}
	return b.logins.ForListener(o)
}
