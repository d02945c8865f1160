package devcluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/timeutil"
)

// reminderInterval is the pause between two scheduled reminders.
const reminderInterval = 5 * time.Second

// reminder is the event of the sample topic that has a schedule.
type reminder struct {
	Customer string `json:"customer"`
	Product  string `json:"left_in_cart"`
}

// createSchedule gives a sample topic its schedule, unless it has one.
func (s *samples) createSchedule(ctx context.Context, sample Sample) error {
	err := s.client.Admin().Create(ctx, client.ScheduleOf(sample.Topic))
	if errors.Is(err, client.ErrTopicExists) {
		return nil
	}
	return err
}

// remind schedules reminders for the next minutes, until ctx ends or the user deletes the topic or its
// schedule.
func (s *samples) remind(ctx context.Context, sample Sample) {
	topic := client.NewTopic(s.client, sample.Topic, client.JSON[reminder](), func(r reminder) string { return r.Customer })
	for {
		customer := customerID(anyCustomer())
		due := time.Now().Add(30*time.Second + rand.N(5*time.Minute))

		// The id makes a customer's new reminder replace the pending one.
		err := topic.Schedule(ctx, "cart-"+customer, due, reminder{customer, pick(products).name})
		if errors.Is(err, client.ErrUnknownTopic) {
			return
		}
		if err != nil && ctx.Err() == nil {
			s.logger.Info("a sample reminder cannot be scheduled", "topic", sample.Topic, "err", err)
		}

		if !timeutil.Sleep(ctx, reminderInterval) {
			return
		}
	}
}
