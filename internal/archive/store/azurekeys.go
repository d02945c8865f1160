package store

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// These are the variables that Azure's own command line reads.
const (
	keyVariable = "AZURE_STORAGE_KEY"
	sasVariable = "AZURE_STORAGE_SAS_TOKEN"
)

// azureKeys authorize a request. Exactly one of the first three fields is set.
type azureKeys struct {
	accountKey []byte
	sas        url.Values
	bearer     string

	// issuer is where the bearer token comes from.
	issuer *workloadIdentity
}

// noteRefusal has a bearer token renewed before the next request.
func (k azureKeys) noteRefusal() {
	if k.issuer != nil {
		k.issuer.refused.Store(true)
	}
}

// azureKeySource returns the keys for the next request. It is safe for concurrent use.
type azureKeySource func(context.Context) (azureKeys, error)

// azureKeys returns the one source of keys that the user has chosen. It never falls back on another.
func (o Options) azureKeys() (azureKeySource, keyFileProblem, error) {
	if err := o.checkCredentials(); err != nil {
		return nil, nil, err
	}

	switch o.Credentials {
	case "", "env":
		keys, err := azureKeysIn("the environment", o.Getenv)
		if err != nil {
			return nil, nil, fmt.Errorf("%w, or %s", err, o.purpose().otherKeys)
		}
		return func(context.Context) (azureKeys, error) { return keys, nil }, nil, nil

	case "role":
		identity, err := newWorkloadIdentity(o)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", o.purpose().credentials, err)
		}
		return identity.keys, nil, nil
	}

	file, err := openKeyFile(strings.TrimPrefix(o.Credentials, "file:"), readAzureKeys)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", o.purpose().credentials, err)
	}
	return func(context.Context) (azureKeys, error) { return file.current(), nil }, file.problem, nil
}

// readAzureKeys reads a file of environment variables.
func readAzureKeys(path string) (azureKeys, error) {
	where, lookup, err := readVariables(path, "", keyVariable+"=... or "+sasVariable+"=...")
	if err != nil {
		return azureKeys{}, err
	}
	return azureKeysIn(where, lookup)
}

func azureKeysIn(where string, lookup func(string) string) (azureKeys, error) {
	key := strings.TrimSpace(lookup(keyVariable))
	token := strings.TrimPrefix(strings.TrimSpace(lookup(sasVariable)), "?")

	switch {
	case key == "" && token == "":
		return azureKeys{}, fmt.Errorf("%s has neither %s nor %s; set one", where, keyVariable, sasVariable)

	case key != "" && token != "":
		return azureKeys{}, fmt.Errorf("%s has both %s and %s; remove one", where, keyVariable, sasVariable)

	case strings.ContainsAny(key+token, `"'`):
		// Docker's --env-file and the set of Windows keep the quotes that a shell would remove.
		return azureKeys{}, fmt.Errorf("the key or SAS token in %s has quotation marks as a part of its value; remove them", where)

	case key != "":
		decoded, err := base64.StdEncoding.DecodeString(key)
		if err != nil {
			return azureKeys{}, fmt.Errorf("%s in %s is not Base64; give the account's key alone, without the rest of a connection string", keyVariable, where)
		}
		return azureKeys{accountKey: decoded}, nil
	}

	// A plus sign is a part of the signature's Base64, also if a tool has left it unescaped.
	sas, err := url.ParseQuery(strings.ReplaceAll(token, "+", "%2B"))
	if err != nil || sas.Get("sig") == "" || !sas.Has("sv") || strings.Contains(token, "?") {
		return azureKeys{}, fmt.Errorf("%s in %s is no SAS token; give all that follows the ? of a SAS URL, in quotes", sasVariable, where)
	}
	return azureKeys{sas: sas}, nil
}

// expiredAt returns the end of a SAS token that has expired by now, or else the zero time.
func (k azureKeys) expiredAt(now time.Time) time.Time {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", time.DateOnly} {
		end, err := time.Parse(layout, k.sas.Get("se"))
		if err == nil && end.Before(now) {
			return end
		}
	}
	return time.Time{}
}

// authorize adds the keys, or a signature, to a request that is otherwise complete.
func (k azureKeys) authorize(request *http.Request, account string) {
	switch {
	case k.bearer != "":
		request.Header.Set("Authorization", "Bearer "+k.bearer)

	case k.sas != nil:
		query := maps.Clone(k.sas)
		maps.Copy(query, request.URL.Query())
		request.URL.RawQuery = encodeQuery(query)

	default:
		signature := hmacSHA256(k.accountKey, stringToSign(request, account))
		request.Header.Set("Authorization", "SharedKey "+account+":"+base64.StdEncoding.EncodeToString(signature))
	}
}

// stringToSign returns what the Shared Key scheme signs, for the requests that a container makes.
func stringToSign(request *http.Request, account string) string {
	header := request.Header.Clone()
	if request.ContentLength > 0 {
		header.Set("Content-Length", strconv.FormatInt(request.ContentLength, 10))
	}

	lines := []string{request.Method}
	for _, name := range []string{
		"Content-Encoding", "Content-Language", "Content-Length", "Content-MD5", "Content-Type", "Date",
		"If-Modified-Since", "If-Match", "If-None-Match", "If-Unmodified-Since", "Range",
	} {
		lines = append(lines, header.Get(name))
	}

	for _, name := range slices.Sorted(maps.Keys(header)) {
		if strings.HasPrefix(name, "X-Ms-") {
			lines = append(lines, strings.ToLower(name)+":"+header.Get(name))
		}
	}

	lines = append(lines, "/"+account+request.URL.EscapedPath())
	query := request.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		lines = append(lines, name+":"+query.Get(name))
	}
	return strings.Join(lines, "\n")
}

// redact removes the tokens from a text that may repeat a request. An account's key is never sent.
func (k azureKeys) redact(text string) string {
	return withoutSecret(withoutSecret(text, k.bearer), k.sas.Get("sig"))
}

// withoutSecret replaces a secret in a text, also in the form that it has in a URL.
func withoutSecret(text, secret string) string {
	if secret == "" {
		return text
	}
	return strings.NewReplacer(secret, "[hidden]", url.QueryEscape(secret), "[hidden]").Replace(text)
}
