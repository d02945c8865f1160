package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/sasl"
)

// User is somebody who can log in with a password.
type User struct {
	// Name is the principal without "User:".
	Name string
	// Superuser is true if no ACL restricts the user after a login by password.
	Superuser bool
	// Credentials are the mechanisms for which the user has a password.
	Credentials []Credential
	// MemberOf are the user's groups, sorted; see [Service.SetMemberOf].
	MemberOf []string
	// GroupsComplete is the mark of [Service.SetGroupsComplete].
	GroupsComplete bool
}

// Credential describes a stored password, and tells nothing of it.
type Credential struct {
	// Mechanism is the SCRAM mechanism. Its String method returns the name.
	Mechanism Mechanism
	// Iterations is how often the password is hashed.
	Iterations int32
}

// UserOptions control [Service.CreateUser]. The zero value is valid.
type UserOptions struct {
	// Superuser makes the user a superuser. Once there is one, only a superuser may do that.
	Superuser bool
}

// Users returns the named users, or all in order of their names if none is named. An unknown name is
// an [*Error] with the code RESOURCE_NOT_FOUND.
func (s *Service) Users(ctx context.Context, names ...string) ([]User, error) {
	results, groups, err := s.describeUsers(ctx, names)
	if err != nil {
		return nil, err
	}

	var users []User
	for _, r := range results {
		if r.ErrorCode != 0 {
			return nil, rejected(fmt.Sprintf("user %q", r.User), "", r.ErrorCode, r.ErrorMessage)
		}
		user := User{Name: r.User, MemberOf: groups.MemberOf[r.User], GroupsComplete: groups.IsComplete(r.User)}
		r.UnknownTags.Each(func(tag uint32, _ []byte) { user.Superuser = user.Superuser || tag == tags.Superuser })
		for _, c := range r.CredentialInfos {
			user.Credentials = append(user.Credentials, Credential{metadata.Mechanism(c.Mechanism), c.Iterations})
		}
		users = append(users, user)
	}
	return users, nil
}

// describeUsers returns a result for each name, and their groups.
func (s *Service) describeUsers(ctx context.Context, names []string) ([]kmsg.DescribeUserSCRAMCredentialsResponseResult, StoredGroups, error) {
	const op = "describe users"
	request := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	request.UnknownTags.Set(tags.MemberOf, nil)
	for _, name := range names {
		request.Users = append(request.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}

	response, err := request.RequestWith(ctx, s.routed())
	if err != nil {
		return nil, StoredGroups{}, failed(op, err)
	}
	if response.ErrorCode != 0 {
		return nil, StoredGroups{}, rejected(op, "", response.ErrorCode, response.ErrorMessage)
	}

	groups, err := storedGroupsIn(&response.UnknownTags)
	if err != nil {
		return nil, StoredGroups{}, failed(op, err)
	}
	return response.Results, groups, nil
}

// CreateUser creates a user with a password for both SCRAM mechanisms, which also serves PLAIN. An
// existing user is an [*Error] with the code DUPLICATE_RESOURCE. The password is salted here, but
// what is sent is enough to log in: use TLS.
func (s *Service) CreateUser(ctx context.Context, name, password string, options UserOptions) error {
	return s.CreateUserWithGroups(ctx, name, password, options, nil)
}

// SetPassword replaces the password of a user, for both SCRAM mechanisms. The brokers close the user's
// connections, unless the password is the same as before. An unknown user is an [*Error] with the code
// RESOURCE_NOT_FOUND.
func (s *Service) SetPassword(ctx context.Context, name, password string) error {
	options := tags.UserOptions{Name: name, Exists: new(true), SaltedAsStored: s.saltAsStored(ctx, name, password)}
	return s.setPassword(ctx, "alter", password, options)
}

func (s *Service) setPassword(ctx context.Context, verb, password string, options tags.UserOptions) error {
	request := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, m := range []metadata.Mechanism{metadata.ScramSHA256, metadata.ScramSHA512} {
		salt, salted, err := sasl.SaltPassword(m, password, sasl.DefaultIterations)
		if err != nil {
			return fmt.Errorf("%s user %q: %w", verb, options.Name, err)
		}
		request.Upsertions = append(request.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: options.Name, Mechanism: int8(m), Iterations: sasl.DefaultIterations, Salt: salt, SaltedPassword: salted})
	}
	return s.alterUser(ctx, verb, request, options)
}

// SetSuperuser makes an existing user a superuser, or an ordinary one. The last superuser stays one,
// unless the brokers have super.users.
func (s *Service) SetSuperuser(ctx context.Context, name string, superuser bool) error {
	return s.alterUser(ctx, "alter", kmsg.NewPtrAlterUserSCRAMCredentialsRequest(), tags.UserOptions{Name: name, Superuser: &superuser})
}

// DeleteUser deletes a user, and the brokers close its connections. Its ACLs, groups and quotas stay;
// see [Service.DeleteUserWithAllows]. The last superuser cannot be deleted, unless the brokers have super.users.
func (s *Service) DeleteUser(ctx context.Context, name string) error {
	users, err := s.Users(ctx, name)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, user := range users {
		for _, c := range user.Credentials {
			request.Deletions = append(request.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: name, Mechanism: int8(c.Mechanism)})
		}
	}
	return s.alterUser(ctx, "delete", request, tags.UserOptions{Name: name})
}

func (s *Service) alterUser(ctx context.Context, verb string, request *kmsg.AlterUserSCRAMCredentialsRequest, options tags.UserOptions) error {
	op := fmt.Sprintf("%s user %q", verb, options.Name)
	if err := metadata.CheckUserName(options.Name); err != nil { // JSON would alter what is not UTF-8
		return &Error{Op: op, Code: kerr.UnacceptableCredential, Message: err.Error()}
	}
	if options.MemberOf != nil {
		if err := s.checkMemberOf(ctx, op, options.Name, options.MemberOf); err != nil {
			return err
		}
	}
	if s.lacksUserTags(ctx) {
		return s.alterKafkaUser(ctx, op, request, options)
	}
	tag, _ := json.Marshal(options) // text and truth values cannot fail
	request.UnknownTags.Set(tags.AlterUser, tag)
	return s.sendAlteration(ctx, op, request)
}

// lacksUserTags reports whether the cluster is known to ignore tags.AlterUser, as Apache Kafka does.
func (s *Service) lacksUserTags(ctx context.Context) bool {
	features, err := s.features(ctx)
	_, millrace := features[protocol.LevelFeature]
	return err == nil && !millrace
}

// alterKafkaUser checks what Millrace reads from its tag, and sends each operation by itself, since
// Kafka allows a request only one for each user.
func (s *Service) alterKafkaUser(ctx context.Context, op string, request *kmsg.AlterUserSCRAMCredentialsRequest, options tags.UserOptions) error {
	if err := s.checkKafkaUser(ctx, op, options); err != nil {
		return err
	}

	var steps []*kmsg.AlterUserSCRAMCredentialsRequest
	for one := range slices.Chunk(request.Upsertions, 1) {
		steps = append(steps, &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: one})
	}
	for one := range slices.Chunk(request.Deletions, 1) {
		steps = append(steps, &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: one})
	}

	for i, step := range steps {
		err := s.sendAlteration(ctx, op, step)
		if err != nil && i > 0 {
			// An *Error would tell the caller that nothing has changed.
			return fmt.Errorf("%v; only one of the two SCRAM mechanisms has changed, so set the password again or delete the user", err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkKafkaUser rejects a user that exists against the options or is missing, and a change of its role.
func (s *Service) checkKafkaUser(ctx context.Context, op string, options tags.UserOptions) error {
	creates := options.Exists != nil && !*options.Exists

	_, err := s.Users(ctx, options.Name)
	switch {
	case creates && err == nil:
		return &Error{Op: op, Code: kerr.DuplicateResource, Message: "the user exists already"}
	case creates && errors.Is(err, kerr.ResourceNotFound):
		// The name is free.
	case err != nil:
		return err
	}

	// A new user is an ordinary one on Kafka too.
	changesRole := options.Superuser != nil && (*options.Superuser || !creates)
	if changesRole {
		return &Error{Op: op, Code: kerr.InvalidRequest, Message: "only Millrace stores who is a superuser; this cluster goes by super.users of its brokers"}
	}
	return nil
}

func (s *Service) sendAlteration(ctx context.Context, op string, request *kmsg.AlterUserSCRAMCredentialsRequest) error {
	response, err := request.RequestWith(ctx, s.routed())
	if err != nil {
		return failed(op, err)
	}
	if len(response.Results) == 0 {
		return failed(op, errors.New("the response has no result"))
	}
	if r := response.Results[0]; r.ErrorCode != 0 {
		return rejected(op, "", r.ErrorCode, r.ErrorMessage)
	}
	return nil
}
