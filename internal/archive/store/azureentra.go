package store

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// This file has the identities that log in at Microsoft Entra ID: a service principal, and a pod's
// workload identity. They differ only in how they prove who they are.

// These are the variables that Microsoft's libraries read.
const (
	tenantVariable      = "AZURE_TENANT_ID"
	clientVariable      = "AZURE_CLIENT_ID"
	authorityVariable   = "AZURE_AUTHORITY_HOST"
	secretVariable      = "AZURE_CLIENT_SECRET"
	certificateVariable = "AZURE_CLIENT_CERTIFICATE_PATH"
	federatedVariable   = "AZURE_FEDERATED_TOKEN_FILE"
)

// entraClient says who logs in, and where.
type entraClient struct{ authority, tenant, id string }

func entraClientIn(lookup func(string) string) entraClient {
	return entraClient{
		authority: cmp.Or(strings.TrimSpace(lookup(authorityVariable)), "https://login.microsoftonline.com"),
		tenant:    strings.TrimSpace(lookup(tenantVariable)),
		id:        strings.TrimSpace(lookup(clientVariable)),
	}
}

func (c entraClient) tokenURL() (string, error) {
	authority, err := url.Parse(c.authority)
	if err != nil || authority.Scheme != "https" || authority.Host == "" {
		return "", errors.New(authorityVariable + " is malformed: want an https URL")
	}
	return authority.JoinPath(c.tenant, "oauth2/v2.0/token").String(), nil
}

// proof is how a client shows who it is.
type proof struct {
	// isAssertion says that the value is a signed token, and not the client's secret.
	isAssertion bool
	// value returns the proof for one request.
	value func(tokenURL string) (string, error)
	// check says what the user should check if Entra ID refuses the proof.
	check string
}

// newIdentity sends no request. transport may be nil.
func (c entraClient) newIdentity(p proof, transport http.RoundTripper) (*identity, error) {
	tokenURL, err := c.tokenURL()
	if err != nil {
		return nil, err
	}

	return newIdentity(issuer{
		name:      "Entra ID",
		transport: cmp.Or(transport, http.DefaultTransport),
		newRequest: func(ctx context.Context) (*http.Request, string, error) {
			return c.newRequest(ctx, tokenURL, p)
		},
		ifRefused: "check " + clientVariable + " and " + tenantVariable + ", and that " + p.check,
		ifAway:    "check that this machine can reach Entra ID, or the host in " + authorityVariable,
	}), nil
}

// newRequest returns a request for a token, and the secret in it.
func (c entraClient) newRequest(ctx context.Context, tokenURL string, p proof) (*http.Request, string, error) {
	secret, err := p.value(tokenURL)
	if err != nil {
		return nil, "", err
	}

	form := url.Values{"grant_type": {"client_credentials"}, "scope": {storageResource + ".default"}, "client_id": {c.id}}
	if p.isAssertion {
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		form.Set("client_assertion", secret)
	} else {
		form.Set("client_secret", secret)
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, tokenURL, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return request, secret, nil
}

// newWorkloadIdentity reads the variables that Azure's webhook gives a pod. Without them it fails, since
// the node's managed identity may have rights that the pod was not meant to use.
func newWorkloadIdentity(o Options) (*identity, error) {
	for _, name := range []string{federatedVariable, clientVariable, tenantVariable} {
		if o.Getenv(name) == "" {
			return nil, fmt.Errorf("at Azure, role is a pod's workload identity, and the environment has no %s; give the pod the label "+
				"azure.workload.identity/use=true, and its service account the annotation azure.workload.identity/client-id; "+
				"or, for a virtual machine's identity, write %s", name, ManagedIdentity)
		}
	}

	assertion, err := openKeyFile(o.Getenv(federatedVariable), readAssertion)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", federatedVariable, err)
	}

	federated := proof{
		isAssertion: true,
		value:       func(string) (string, error) { return assertion.current(), nil },
		check:       "the identity has a federated credential for the pod's service account",
	}
	return entraClientIn(o.Getenv).newIdentity(federated, o.Transport)
}

func readAssertion(path string) (string, error) {
	text, err := readText(path)
	if err != nil {
		return "", err
	}

	assertion := strings.TrimSpace(string(text))
	if assertion == "" {
		return "", fmt.Errorf("%s is empty: want the token of the pod's service account", path)
	}
	return assertion, nil
}

// servicePrincipal is an application that logs in with a secret or a certificate.
type servicePrincipal struct {
	client                  entraClient
	secret, certificatePath string
}

func servicePrincipalIn(lookup func(string) string) servicePrincipal {
	return servicePrincipal{
		client:          entraClientIn(lookup),
		secret:          strings.TrimSpace(lookup(secretVariable)),
		certificatePath: strings.TrimSpace(lookup(certificateVariable)),
	}
}

func (s servicePrincipal) hasCredential() bool { return s.secret != "" || s.certificatePath != "" }

// newIdentity sends no request. where names the place of the variables in messages.
func (s servicePrincipal) newIdentity(where string, transport http.RoundTripper) (*identity, error) {
	switch {
	case s.client.tenant == "" || s.client.id == "":
		return nil, fmt.Errorf("the service principal in %s needs both %s and %s", where, tenantVariable, clientVariable)

	case s.secret != "" && s.certificatePath != "":
		return nil, fmt.Errorf("%s has both %s and %s; remove one", where, secretVariable, certificateVariable)

	case strings.ContainsAny(s.client.tenant+s.client.id+s.secret, `"'`):
		return nil, fmt.Errorf("the service principal in %s has quotation marks as a part of a value; remove them", where)
	}

	p, err := s.proof()
	if err != nil {
		return nil, err
	}
	return s.client.newIdentity(p, transport)
}

func (s servicePrincipal) proof() (proof, error) {
	if s.secret != "" {
		return proof{
			value: func(string) (string, error) { return s.secret, nil },
			check: secretVariable + " is the value of a secret that has not expired, and not its ID",
		}, nil
	}

	file, err := openKeyFile(s.certificatePath, readClientCertificate)
	if err != nil {
		return proof{}, fmt.Errorf("%s: %w", certificateVariable, err)
	}

	return proof{
		isAssertion: true,
		value: func(tokenURL string) (string, error) {
			return file.current().sign(s.client.id, tokenURL, time.Now())
		},
		check: "the application has the certificate of " + certificateVariable + ", which has not expired",
	}, nil
}

// clientCertificate signs the assertions of a service principal.
type clientCertificate struct {
	thumbprint [sha256.Size]byte
	key        *rsa.PrivateKey
}

func readClientCertificate(path string) (clientCertificate, error) {
	const want = "want one PEM file with the certificate and its RSA key, without a password, as openssl pkcs12 -nodes writes it"

	text, err := readText(path)
	if err != nil {
		return clientCertificate{}, fmt.Errorf("%w; %s", err, want)
	}

	pair, err := tls.X509KeyPair(text, text)
	key, isRSA := pair.PrivateKey.(*rsa.PrivateKey)
	if err != nil || !isRSA {
		return clientCertificate{}, fmt.Errorf("%s has no usable certificate and key; %s", path, want)
	}
	return clientCertificate{thumbprint: sha256.Sum256(pair.Certificate[0]), key: key}, nil
}

// sign returns a JSON Web Token with which a client logs in once.
func (c clientCertificate) sign(clientID, tokenURL string, now time.Time) (string, error) {
	// Entra ID advises against a longer one.
	const lifetime = 10 * time.Minute

	encode := base64.RawURLEncoding.EncodeToString
	header := `{"alg":"PS256","typ":"JWT","x5t#S256":"` + encode(c.thumbprint[:]) + `"}`
	claims, err := json.Marshal(map[string]any{
		"aud": tokenURL,
		"iss": clientID,
		"sub": clientID,
		"jti": rand.Text(),
		"nbf": now.Unix(),
		"exp": now.Add(lifetime).Unix(),
	})
	if err != nil {
		return "", err
	}

	signed := encode([]byte(header)) + "." + encode(claims)
	digest := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPSS(rand.Reader, c.key, crypto.SHA256, digest[:], &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash})
	if err != nil {
		return "", err
	}
	return signed + "." + encode(signature), nil
}
