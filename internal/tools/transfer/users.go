package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// Users returns the stored users without their credentials.
func (c *Cluster) Users(ctx context.Context) ([]tags.StoredUser, error) {
	return c.describeUsers(ctx, "list the users", kmsg.DescribeUserSCRAMCredentialsRequest{})
}

// UsersWithCredentials returns the stored users, with their credentials if the cluster hands those out.
// It needs a superuser.
func (c *Cluster) UsersWithCredentials(ctx context.Context) ([]tags.StoredUser, error) {
	var request kmsg.DescribeUserSCRAMCredentialsRequest
	request.UnknownTags.Set(tags.Verifiers, nil)
	return c.describeUsers(ctx, "read the users", request)
}

func (c *Cluster) describeUsers(ctx context.Context, what string, request kmsg.DescribeUserSCRAMCredentialsRequest) (users []tags.StoredUser, err error) {
	err = c.Do(ctx, what, func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, c.Kgo())
		if err != nil {
			return err
		}
		if err := RejectionOf(response.ErrorCode, response.ErrorMessage); err != nil {
			return err
		}

		users, err = decodeUsers(response.Results)
		return err
	})

	if errors.Is(err, kerr.UnsupportedVersion) {
		// The cluster is below the level of users.
		return nil, nil
	}
	return users, err
}

func decodeUsers(results []kmsg.DescribeUserSCRAMCredentialsResponseResult) (users []tags.StoredUser, _ error) {
	for _, r := range results {
		u := tags.StoredUser{Name: r.User, Superuser: tags.Has(&r.UnknownTags, tags.Superuser)}
		if field := tags.Get(&r.UnknownTags, tags.Verifiers); field != nil {
			if err := json.Unmarshal(field, &u.Verifiers); err != nil {
				return nil, err
			}
		}
		users = append(users, u)
	}
	return users, nil
}

// ReplaceCredentials gives an existing user exactly the credentials of next, in one step.
func (c *Cluster) ReplaceCredentials(ctx context.Context, present tags.StoredUser, next []tags.Verifier) error {
	var request kmsg.AlterUserSCRAMCredentialsRequest
	for _, old := range present.Verifiers {
		if !slices.ContainsFunc(next, func(v tags.Verifier) bool { return v.Mechanism == old.Mechanism }) {
			request.Deletions = append(request.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: present.Name, Mechanism: old.Mechanism})
		}
	}

	// Texts, numbers and bytes cannot fail.
	options, _ := json.Marshal(tags.UserOptions{Name: present.Name, Exists: new(true)})
	restored, _ := json.Marshal([]tags.StoredUser{{Name: present.Name, Verifiers: next}})
	request.UnknownTags.Set(tags.AlterUser, options)
	request.UnknownTags.Set(tags.RestoreUsers, restored)

	err := c.Do(ctx, "replace the password of user "+present.Name, func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, c.Kgo())
		if err != nil {
			return err
		}
		if len(response.Results) == 0 {
			return errOmitted
		}
		return RejectionOf(response.Results[0].ErrorCode, response.Results[0].ErrorMessage)
	})
	if errors.Is(err, kerr.DuplicateResource) {
		return AsError(err).Advise("brokers up to release 0.6.0 cannot do that, so upgrade the target's")
	}
	return err
}
