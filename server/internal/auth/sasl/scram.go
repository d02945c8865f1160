package sasl

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/replication/metadata"
)

// maxScramMessage bounds a client's message, which the broker keeps and partly sends back.
const maxScramMessage = 4096

// scram is SCRAM (RFC 5802, RFC 7677) without channel binding.
type scram struct {
	kind []scramKind // just one
	view func() *metadata.View
}

// NewScram returns a SCRAM mechanism for the users in the latest view. m must be a known one.
func NewScram(m metadata.Mechanism, view func() *metadata.View) Mechanism {
	i := slices.IndexFunc(scramKinds[:], func(k scramKind) bool { return k.id == m })
	return &scram{scramKinds[i : i+1], view}
}

func (s *scram) Name() string    { return s.kind[0].name }
func (s *scram) Start() Exchange { return &scramExchange{scram: s, serverNonce: rand.Text()} }

// scramExchange takes two messages from the client.
type scramExchange struct {
	*scram
	serverNonce string
	first       clientFirst
	serverFirst string // "" before the first step
	ended       bool
}

func (e *scramExchange) Claimed() string { return e.first.name }

func (e *scramExchange) Step(_ context.Context, token []byte) (reply []byte, identity *Identity, err error) {
	switch {
	case e.ended:
		err = Malformed(e.Name(), "the exchange has ended")
	case len(token) > maxScramMessage:
		err = Malformed(e.Name(), fmt.Sprintf("it has %d bytes, allowed are %d", len(token), maxScramMessage))
	case !utf8.Valid(token) || slices.Contains(token, 0):
		err = Malformed(e.Name(), "it is not UTF-8 text")
	case e.serverFirst == "":
		reply, err = e.challenge(string(token))
	default:
		reply, identity, err = e.finish(string(token))
	}
	e.ended = identity != nil || err != nil
	return reply, identity, err
}

// challenge responds to the client-first-message.
func (e *scramExchange) challenge(message string) ([]byte, error) {
	first, err := parseClientFirst(message)
	if err != nil {
		return nil, Malformed(e.Name(), err.Error())
	}
	e.first = first
	switch {
	case first.authzid != "" && first.authzid != first.name:
		return nil, OtherIdentity()
	case first.delegation:
		return nil, &Failure{Reason: BadProtocol, Message: "Millrace has no delegation tokens; log in as a user"}
	}
	c := findAccount(e.view(), first.name, e.kind).credential
	e.serverFirst = fmt.Sprintf("r=%s%s,s=%s,i=%d", first.nonce, e.serverNonce, base64.StdEncoding.EncodeToString(c.Salt), c.Iterations)
	return []byte(e.serverFirst), nil
}

// finish checks the client-final-message. It looks the user up again, so that a password that was
// changed or deleted since the first message no longer counts.
func (e *scramExchange) finish(message string) ([]byte, *Identity, error) {
	kind := &e.kind[0]
	final, err := parseClientFinal(message)
	nonce := e.first.nonce + e.serverNonce
	switch {
	case err != nil:
		return nil, nil, Malformed(e.Name(), err.Error())
	// franz-go leaves the authorization id out here. That is harmless, since it is the user's name.
	case final.binding != e.first.header && final.binding != e.first.header[:1]+",,":
		return nil, nil, Malformed(e.Name(), "its channel binding differs from that of the first message")
	// librdkafka before 2.6.1 puts its own nonce in front of the combined one.
	case final.nonce != nonce && final.nonce != e.first.nonce+nonce:
		return nil, nil, Malformed(e.Name(), "its nonce is not the one of this exchange")
	case len(final.proof) != kind.Size:
		return nil, nil, Malformed(e.Name(), fmt.Sprintf("its proof has %d bytes, want %d", len(final.proof), kind.Size))
	}
	view := e.view()
	account := findAccount(view, e.first.name, e.kind)
	signed := e.first.bare + "," + e.serverFirst + "," + final.withoutProof
	clientKey := kind.MAC(account.credential.StoredKey, signed)
	subtle.XORBytes(clientKey, clientKey, final.proof)
	identity, err := account.verify(view, kind.Sum(clientKey))
	if err != nil {
		return nil, nil, err
	}
	return base64.StdEncoding.AppendEncode([]byte("v="), kind.MAC(account.credential.ServerKey, signed)), identity, nil
}

// clientFirst is a parsed client-first-message.
type clientFirst struct {
	header, bare         string // its two parts as they were sent
	authzid, name, nonce string
	delegation           bool // Kafka's extension tokenauth=true
}

// parseClientFirst parses "n,[a=AUTHZID],n=NAME,r=NONCE[,EXTENSION...]". Its errors quote nothing.
func parseClientFirst(message string) (f clientFirst, err error) {
	if f.authzid, f.bare, err = CutHeader(message); err != nil {
		return f, err
	}
	f.header = message[:len(message)-len(f.bare)]
	fields := strings.Split(f.bare, ",")
	if len(fields) < 2 || !strings.HasPrefix(fields[0], "n=") || !strings.HasPrefix(fields[1], "r=") {
		return f, errors.New("want n=NAME,r=NONCE after the header")
	}
	if f.name, err = unescapeName(fields[0][2:]); err != nil {
		return f, err
	}
	f.nonce = fields[1][2:]
	if f.nonce == "" || strings.ContainsFunc(f.nonce, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return f, errors.New("the nonce must be printable ASCII")
	}
	f.delegation = slices.ContainsFunc(fields[2:], func(e string) bool { return strings.EqualFold(e, "tokenauth=true") })
	return f, checkExtensions(fields[2:])
}

// CutHeader splits off the GS2 header (RFC 5801) with which the first message of SCRAM and of
// OAUTHBEARER begins, and returns its authorization id, which may be empty.
func CutHeader(message string) (authzid, rest string, err error) {
	parts := strings.SplitN(message, ",", 3)
	switch {
	case strings.HasPrefix(message, "p="):
		return "", "", errors.New("the broker does not support channel binding")
	case len(parts) < 3 || parts[0] != "n" && parts[0] != "y" || parts[1] != "" && !strings.HasPrefix(parts[1], "a="):
		return "", "", errors.New(`it does not begin with "n,," or "n,a=NAME,"`)
	case parts[1] != "":
		authzid, err = unescapeName(parts[1][2:])
	}
	return authzid, parts[2], err
}

var nameEscapes = strings.NewReplacer("=2C", ",", "=3D", "=")

// unescapeName decodes a saslname.
func unescapeName(escaped string) (string, error) {
	switch {
	case escaped == "":
		return "", errors.New("a name is empty")
	case strings.Count(escaped, "=") != strings.Count(escaped, "=2C")+strings.Count(escaped, "=3D"):
		return "", errors.New(`a name has a "=" that is not written as "=3D"`)
	}
	return nameEscapes.Replace(escaped), nil
}

// checkExtensions checks the form of optional attributes. RFC 5802 makes "m" a failure.
func checkExtensions(extensions []string) error {
	for _, e := range extensions {
		if key, _, ok := strings.Cut(e, "="); !ok || key == "" || key == "m" {
			return errors.New("it has an extension that the broker cannot ignore")
		}
	}
	return nil
}

// clientFinal is a parsed client-final-message.
type clientFinal struct {
	withoutProof   string // as it was sent
	binding, nonce string
	proof          []byte
}

// parseClientFinal parses "c=HEADER,r=NONCE[,EXTENSION...],p=PROOF". Its errors quote nothing.
func parseClientFinal(message string) (clientFinal, error) {
	fields := strings.Split(message, ",")
	last := len(fields) - 1
	if last < 2 || !strings.HasPrefix(fields[0], "c=") || !strings.HasPrefix(fields[1], "r=") || !strings.HasPrefix(fields[last], "p=") {
		return clientFinal{}, errors.New("want c=BINDING,r=NONCE,p=PROOF")
	}
	binding, badBinding := base64.StdEncoding.DecodeString(fields[0][2:])
	proof, badProof := base64.StdEncoding.DecodeString(fields[last][2:])
	if badBinding != nil || badProof != nil {
		return clientFinal{}, errors.New("its channel binding or proof is not base64")
	}
	return clientFinal{withoutProof: strings.Join(fields[:last], ","), binding: string(binding), nonce: fields[1][2:], proof: proof},
		checkExtensions(fields[2:last])
}
