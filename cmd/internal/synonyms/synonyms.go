// Package synonyms tells from the synonyms of a configuration what it would be without some of them.
package synonyms

import (
	"strings"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// ValueFrom is what holds for a key without the sources that are stronger than one.
func ValueFrom(config client.Config, strongest client.Source) client.Setting {
	for _, s := range config.Synonyms {
		if s.Source < strongest || strings.HasPrefix(s.Key, protocol.EffectivePrefix) {
			continue
		}
		s.Value = rules.FromSynonym(config.Key, s.Key, s.Value)
		return s
	}
	if config.Source >= strongest {
		return config.Setting
	}
	return client.Setting{Source: client.SourceDefault}
}
