package console

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// maxShownError bounds the error of a letter that another program has written.
const maxShownError = 16 << 10

// addFailure shows why and where a record has failed, if it is a dead letter or waits in a retry topic.
func (p *page) addFailure(letter *kgo.Record) {
	header := func(name string) string { return rules.LetterHeader(letter, name) }

	if message := header(protocol.HeaderErrorMessage); message != "" {
		p.add(snippet{"Error", shorten(message, maxShownError)})
	}

	origin := rules.OriginOf(letter)
	if origin.Topic == "" {
		return
	}

	n := notice{Tone: neutral, Title: "A record of " + shorten(origin.Topic, 250) + " has failed"}
	if group := header(protocol.HeaderErrorGroup); group != "" {
		n.Title += " in group " + shorten(group, 100)
	}

	if origin.MissingHeader() == "" {
		deliveries := shorten(cmp.Or(header(protocol.HeaderErrorDeliveryCount), unknown), 20)
		n.Text = fmt.Sprintf("Partition %d, offset %d. Deliveries: %s.", origin.Partition, origin.Offset, deliveries)
		original := to("record", "topic", origin.Topic, "partition", origin.Partition, "offset", origin.Offset)
		n.Link = p.button("Show the original", original, "", onTopic(acl.Read, origin.Topic))
	}
	p.add(n)
}
