package live

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/resources"
	"github.com/millrace/millrace/internal/protocol"
)

func (c *Cluster) validateQueue(ctx context.Context, op plan.ConfigureQueue) error {
	if err := c.validateQueueTopics(ctx, op); err != nil {
		return err
	}

	settings := op.Settings
	if len(settings) == 0 && op.IsNew {
		// The queue is new, and the change sets only this.
		settings = []declared.Setting{{Entry: declared.Entry{Name: protocol.QueueDefaultsKey}, Value: protocol.SafeDefaults}}
	}

	err := c.configureGroup(ctx, op.Group, settings, resources.ValidateOnly)
	if err != nil || op.DeadLetter == "" {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()

	// A queue that is new has no offsets, and any other failure is left to the change itself.
	starts, _ := c.Client.Admin().Committed(ctx, op.Group)
	if len(starts[op.DeadLetter]) > 0 {
		return rejection(kerr.InvalidConfig.Code, new(fmt.Sprintf("it reads topic %s, so its dead_letter must be another", op.DeadLetter)), "")
	}
	return nil
}

func (c *Cluster) configureQueue(ctx context.Context, op plan.ConfigureQueue) error {
	if op.IsNew {
		// With an empty spec, this only sets the safe defaults.
		err := c.try(ctx, func(ctx context.Context) error {
			return c.Client.Admin().ConfigureQueue(ctx, op.Group, client.QueueSpec{})
		})
		if err != nil {
			return err
		}
	}

	// The settings come first, since they may say where the queue begins.
	if err := c.configureGroup(ctx, op.Group, op.Settings, resources.ForReal); err != nil {
		return err
	}

	if op.CreatesGroup {
		if err := c.createQueue(ctx, op.Group); err != nil {
			return err
		}
	}

	for _, topic := range op.Topics {
		err := c.try(ctx, func(ctx context.Context) error { return c.startQueue(ctx, op.Group, topic) })
		if err != nil {
			return fmt.Errorf("topic %s: %w", topic.Name, err)
		}
	}
	return nil
}

func (c *Cluster) createQueue(ctx context.Context, group string) error {
	return c.try(ctx, func(ctx context.Context) error {
		response, err := resources.CreateQueue(ctx, c, group)
		if err != nil {
			return err
		}
		if response.ErrorCode == kerr.NonEmptyGroup.Code {
			// A worker has created the queue since the plan was made.
			return nil
		}
		return rejection(response.ErrorCode, response.ErrorMessage, "")
	})
}

// validateQueueDeletion checks the caller's rights, since the request has no dry run.
func (c *Cluster) validateQueueDeletion(ctx context.Context, op plan.DeleteQueue) error {
	err := c.configureGroup(ctx, op.Group, op.Settings, resources.ValidateOnly)
	if err != nil || !op.Exists {
		return err
	}

	return c.try(ctx, func(ctx context.Context) error {
		group, err := resources.ShareGroup(ctx, c, op.Group)
		if err != nil {
			return err
		}
		if group.ErrorCode == 0 && !ops.Operations(group.AuthorizedOperations).Allow(kmsg.ACLOperationDelete) {
			return c.denial(kerr.GroupAuthorizationFailed, fmt.Sprintf("Delete on group %q", op.Group))
		}
		return nil
	})
}

func (c *Cluster) deleteQueue(ctx context.Context, op plan.DeleteQueue) error {
	if op.Exists {
		err := c.try(ctx, func(ctx context.Context) error {
			return ignoring(client.ErrUnknownGroup, c.Client.Admin().DeleteGroups(ctx, op.Group))
		})
		if err != nil {
			return err
		}
	}
	return c.configureGroup(ctx, op.Group, op.Settings, resources.ForReal)
}

// DeadLetterTopic returns the topic that a queue's dead letters go to, or "" if there is none.
func (c *Cluster) DeadLetterTopic(ctx context.Context, queue string) (string, error) {
	group, err := c.readGroup(ctx, queue)
	return group.Config[protocol.LetterTopicKey].Text, err
}
