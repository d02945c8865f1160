package client

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProducerOptions are the options of franz-go that the client's own options amount to.
func (c *Client) ProducerOptions() []kgo.Opt { return c.config.producerOptions() }

// LongWait sets when a wait is first logged.
func LongWait(d time.Duration) Option { return optionFunc(func(c *config) { c.longWait = d }) }
