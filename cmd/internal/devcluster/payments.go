package devcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/schema"
	"github.com/millrace/millrace/client/schema/avro"
)

// payment is the event of the sample topic that has a schema.
type payment struct {
	Customer string    `avro:"customer"`
	Cents    int64     `avro:"cents"`
	PaidAt   time.Time `avro:"paid_at"`
	Method   string    `avro:"method"`
}

const (
	paymentSchema = `{"type": "record", "name": "Payment", "namespace": "sample", "fields": [
		{"name": "customer", "type": "string"}, {"name": "cents", "type": "long"},
		{"name": "paid_at", "type": {"type": "long", "logicalType": "timestamp-millis"}}%s]}`
	methodField = `, {"name": "method", "type": "string", "default": "card"}`
)

// registerPayments registers two versions, so that the console has a change to show. It returns nil
// if the registry rejects them, as one may that the user has kept and changed.
func registerPayments(ctx context.Context, c *client.Client, topic string) (_ func(time.Time) *client.Record, err error) {
	var codec client.ValueCodec[payment]
	for _, added := range []string{"", methodField} {
		if codec, err = avro.Codec[payment](ctx, c, topic+"-value", fmt.Sprintf(paymentSchema, added)); schema.ErrorCode(err) != 0 {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
	}
	return func(at time.Time) *client.Record {
		p := payment{customerID(anyCustomer()), int64(pick(products).cents * (1 + rand.IntN(3))), at, pick([]string{"card", "card", "invoice"})}
		value, _ := codec.Append(nil, p) // the type matches the schema
		return &client.Record{Key: []byte(p.Customer), Value: value, Timestamp: at}
	}, nil
}
