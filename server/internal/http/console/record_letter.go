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

	topic := header(protocol.HeaderErrorTopic)
	if topic == "" {
		return
	}

	n := notice{Tone: neutral, Title: "A record of " + shorten(topic, 250) + " has failed"}
	if group := header(protocol.HeaderErrorGroup); group != "" {
		n.Title += " in group " + shorten(group, 100)
	}

	at, err := parsePlace(header(protocol.HeaderErrorPartition), header(protocol.HeaderErrorOffset))
	if err == nil {
		deliveries := shorten(cmp.Or(header(protocol.HeaderErrorDeliveryCount), unknown), 20)
		n.Text = fmt.Sprintf("Partition %d, offset %d. Deliveries: %s.", at.partition, at.offset, deliveries)
		original := to("record", "topic", topic, "partition", at.partition, "offset", at.offset)
		n.Link = p.button("Show the original", original, "", onTopic(acl.Read, topic))
	}
	p.add(n)
}
