package devcluster

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/client"
)

// errMailboxFull is why the sample queue has a dead letter.
var errMailboxFull = errors.New("the mail server says: 552 the mailbox is full")

// newMail returns a job of the sample queue.
func newMail(at time.Time) *client.Record {
	customer := anyCustomer()
	return event(customer, at, struct {
		To       string `json:"to"`
		Template string `json:"template"`
	}{customerID(customer) + "@example.com", pick([]string{"receipt", "receipt", "shipped"})})
}

// sendMails is a worker of the sample's queue. It rejects the topic's first record once, so that there is a
// dead letter, and a redrive of it succeeds.
func (s *samples) sendMails(ctx context.Context, sample Sample) error {
	rejected := false
	handle := func(_ context.Context, record *client.Record) error {
		if record.Offset != 0 || rejected {
			return nil
		}

		rejected = true
		return client.Permanent(errMailboxFull)
	}
	return s.client.RunQueue(ctx, handle, client.Topics(sample.Topic), client.Group(sample.Group))
}
