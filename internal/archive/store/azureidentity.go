package store

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// renewalPause is how long a token serves on after an attempt to renew it has failed.
	renewalPause = time.Minute
	// expiryMargin keeps a token from expiring on its way to the store.
	expiryMargin = time.Minute
)

// workloadIdentity exchanges the token of a Kubernetes service account for one of Microsoft Entra ID.
type workloadIdentity struct {
	tokenURL, clientID string
	assertion          *keyFile[string]
	transport          http.RoundTripper

	// refused says that the store has not accepted a token since the last attempt to renew it.
	refused atomic.Bool

	// lock guards the fields below. It is a channel, so that a request can stop waiting for it.
	lock               chan struct{}
	token              string
	renewAt, expiresAt time.Time
}

// newWorkloadIdentity reads the variables that Azure's webhook gives a pod. It sends no request.
func newWorkloadIdentity(o Options) (*workloadIdentity, error) {
	for _, name := range []string{"AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_ID", "AZURE_TENANT_ID"} {
		if o.Getenv(name) == "" {
			return nil, fmt.Errorf("at Azure, role is a pod's workload identity, and the environment has no %s; give the pod the label "+
				"azure.workload.identity/use=true, and its service account the annotation azure.workload.identity/client-id", name)
		}
	}

	authority, err := url.Parse(cmp.Or(o.Getenv("AZURE_AUTHORITY_HOST"), "https://login.microsoftonline.com"))
	if err != nil || authority.Scheme != "https" || authority.Host == "" {
		return nil, errors.New("AZURE_AUTHORITY_HOST is malformed: want an https URL")
	}

	assertion, err := openKeyFile(o.Getenv("AZURE_FEDERATED_TOKEN_FILE"), readAssertion)
	if err != nil {
		return nil, fmt.Errorf("AZURE_FEDERATED_TOKEN_FILE: %w", err)
	}

	return &workloadIdentity{
		tokenURL:  authority.JoinPath(o.Getenv("AZURE_TENANT_ID"), "oauth2/v2.0/token").String(),
		clientID:  o.Getenv("AZURE_CLIENT_ID"),
		assertion: assertion,
		transport: cmp.Or(o.Transport, http.DefaultTransport),
		lock:      make(chan struct{}, 1),
	}, nil
}

func readAssertion(path string) (string, error) {
	text, err := readText(path)
	return strings.TrimSpace(string(text)), err
}

// keys returns a token, which it renews after half of its lifetime, or once the store has refused it.
func (w *workloadIdentity) keys(ctx context.Context) (azureKeys, error) {
	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-ctx.Done():
		return azureKeys{}, identityError{ctx.Err()}
	}

	// The wall clock counts, since the monotonic one stands still while a machine is suspended.
	now := time.Now().Round(0)
	isValid := now.Before(w.expiresAt)
	wasRefused := w.refused.Swap(false)
	if isValid && !wasRefused && now.Before(w.renewAt) {
		return azureKeys{bearer: w.token, issuer: w}, nil
	}

	token, lifetime, err := w.exchange(ctx)
	switch {
	case err == nil:
		w.token = token
		w.renewAt = now.Add(lifetime / 2)
		w.expiresAt = now.Add(lifetime - expiryMargin)
	case isValid:
		// The old token serves on, so an outage of Entra ID fails no request until that token expires.
		w.renewAt = now.Add(renewalPause)
	default:
		return azureKeys{}, identityError{err}
	}
	return azureKeys{bearer: w.token, issuer: w}, nil
}

// exchange asks for a token once.
func (w *workloadIdentity) exchange(ctx context.Context) (token string, lifetime time.Duration, err error) {
	// The request to the store must have time left if this one hangs.
	ctx, cancel := context.WithTimeout(ctx, firstTimeout/2)
	defer cancel()

	assertion := w.assertion.current()
	form := url.Values{
		"grant_type":            {"client_credentials"},
		"scope":                 {"https://storage.azure.com/.default"},
		"client_id":             {w.clientID},
		"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
		"client_assertion":      {assertion},
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, w.tokenURL, strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	response, err := w.transport.RoundTrip(request)
	if err != nil {
		return "", 0, err
	}
	defer response.Body.Close()

	return readGrant(response, assertion)
}

// readGrant returns the token in a response of Entra ID. Its errors leave out the assertion that was sent.
func readGrant(response *http.Response, assertion string) (token string, lifetime time.Duration, err error) {
	var grant struct {
		Token       string `json:"access_token"`
		Seconds     int32  `json:"expires_in"`
		Error       string `json:"error"`
		Description string `json:"error_description"`
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxMessageBytes)).Decode(&grant)
	if err != nil || grant.Token == "" {
		// The ids and the time that follow would make one lasting problem look like many.
		description, _, _ := strings.Cut(grant.Description, "Trace ID:")
		message := cmp.Or(withoutSecret(description, assertion), "the response has no token")
		return "", 0, azureError{status: response.StatusCode, code: grant.Error, message: message}
	}
	return grant.Token, time.Duration(grant.Seconds) * time.Second, nil
}

// identityError is a failure to get a token, so the store has not been asked.
type identityError struct{ cause error }

func (e identityError) Error() string { return "get a token from Entra ID: " + e.cause.Error() }

func (e identityError) Unwrap() error { return e.cause }
