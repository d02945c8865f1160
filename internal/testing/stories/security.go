package stories

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

// clientsUser is who the clients of a secure cluster are. It is no superuser, so the authorizer checks
// its requests.
const clientsUser = "app"

// logins returns the stage, if its brokers can require a login.
func (p *player) logins() (stage.Logins, error) {
	logins, hasLogins := p.stage.(stage.Logins)
	if !hasLogins {
		return nil, fmt.Errorf("%w: it has no logins", stage.ErrCannotPlay)
	}
	return logins, nil
}

// useSecurity notes that the cluster will be secure.
func (p *player) useSecurity() error {
	_, err := p.logins()
	p.isSecure = err == nil
	return err
}

// admitClients creates the clients' user in a new cluster that is secure, and has them log in.
func (p *player) admitClients(ctx context.Context) error {
	if !p.isSecure {
		return nil
	}

	for _, command := range [][]string{
		{"user", "create", clientsUser, "--new-password-file", stage.PasswordFile},
		{"acl", "add", clientsUser, "--operation", "all", "--topic", "*", "--group", "*", "--transactional-id", "*", "--cluster"},
	} {
		_, err := p.run(ctx, commandTimeout, command...)
		if err != nil {
			return err
		}
	}

	logins, err := p.logins()
	if err != nil {
		return err
	}
	return errors.Join(logins.LogInClients(clientsUser), logins.LogInDials(clientsUser))
}
