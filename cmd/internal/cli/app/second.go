package app

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/cmd/internal/credentials"
)

// Second returns an App for a second cluster: that of a profile, or else the one at the addresses.
// It has nothing of the command's own TLS and login, which are for the first.
func (a *App) Second(ctx context.Context, addresses []string, profileName string) (*App, error) {
	second := *a
	second.Brokers, second.Profile, second.Login = addresses, profileName, LoginFlags{}
	var values map[string]string
	if profileName != "" {
		file, err := a.LoadProfiles()
		if err != nil {
			return nil, err
		}
		p, ok := file.Find(profileName)
		if !ok {
			return nil, UnknownProfile(file, profileName)
		}
		if err := file.Check(p); err != nil {
			return nil, ProfileError(err)
		}
		values = file.Resolved(p, a.Home())
		second.Brokers, second.Login = p.Brokers, loginOf(values)
		second.Login.tls = slices.Contains([]string{"true", "yes", "on"}, strings.ToLower(values["tls"]))
		if p.Timeout > 0 && !a.Typed("timeout") {
			second.Timeout, second.openWait = p.Timeout, p.Timeout
		}
	}
	second.passwordFor = " in profile " + profileName
	second.loggedIn = sync.OnceValues(func() (credentials.Credentials, error) { return second.loadCredentials(ctx, values["tls"] != "") })
	return &second, nil
}
