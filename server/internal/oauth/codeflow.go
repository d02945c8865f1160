package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"sync/atomic"

	"golang.org/x/oauth2"
)

// CodeFlow gets tokens for browsers by the authorization code flow with PKCE. They are access tokens,
// which the Verifier then checks like those of any client.
type CodeFlow struct {
	verifier *Verifier
	client   oauth2.Config
	endpoint atomic.Pointer[oauth2.Endpoint] // nil until it is discovered
}

// NewCodeFlow returns the flow of a client that is registered at this Verifier's provider.
func (v *Verifier) NewCodeFlow(clientID, secret string, scopes []string) *CodeFlow {
	return &CodeFlow{verifier: v, client: oauth2.Config{ClientID: clientID, ClientSecret: secret, Scopes: scopes}}
}

// Begin returns the provider's login page. Only the browser and the brokers may know the proof.
func (f *CodeFlow) Begin(ctx context.Context, redirect, state, proof string) (string, error) {
	client, err := f.configure(ctx, redirect)
	if err != nil {
		return "", err
	}
	return client.AuthCodeURL(state, oauth2.S256ChallengeOption(proof)), nil
}

// Finish exchanges the code with which the browser has come back.
func (f *CodeFlow) Finish(ctx context.Context, redirect, code, proof string) (token string, err error) {
	client, err := f.configure(ctx, redirect)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, f.verifier.source.client), fetchTimeout)
	defer cancel()
	got, err := client.Exchange(ctx, code, oauth2.VerifierOption(proof))
	if rejected, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text may quote the secret
		return "", fmt.Errorf("the provider gives no token (status %d, %.40q): check the client's id, secret and redirect URL", rejected.Response.StatusCode, rejected.ErrorCode)
	}
	if err != nil {
		return "", err
	}
	return got.AccessToken, nil
}

func (f *CodeFlow) configure(ctx context.Context, redirect string) (*oauth2.Config, error) {
	if f.endpoint.Load() == nil {
		endpoint, err := f.discover(ctx)
		if err != nil {
			return nil, fmt.Errorf("discover the provider's login page: %w", err)
		}
		f.endpoint.Store(endpoint)
	}
	client := f.client
	client.Endpoint, client.RedirectURL = *f.endpoint.Load(), redirect
	return &client, nil
}

func (f *CodeFlow) discover(ctx context.Context) (*oauth2.Endpoint, error) {
	at, err := url.Parse(discoveryURL(f.verifier.config.Issuer))
	if err != nil || !isWeb(at) {
		return nil, errors.New("sasl.oauthbearer.expected.issuer is no https URL")
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	document, err := f.verifier.source.read(ctx, at)
	if err != nil {
		return nil, err
	}
	var d struct {
		Login string `json:"authorization_endpoint"`
		Token string `json:"token_endpoint"`
	}
	_ = json.Unmarshal(document, &d) // what is missing fails below
	for _, address := range []string{d.Login, d.Token} {
		if to, err := url.Parse(address); err != nil || !mayFollow(at, to) {
			return nil, errors.New("its authorization_endpoint or token_endpoint is no https URL")
		}
	}
	return &oauth2.Endpoint{AuthURL: d.Login, TokenURL: d.Token}, nil
}
