package sasl

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"runtime"
	"strings"
	"sync"

	"github.com/millrace/millrace/replication/metadata"
)

// Passwords checks passwords that arrive in the clear against the users' SCRAM credentials. One
// check takes milliseconds of processor time, so it lets only a quarter of the processors do that,
// and remembers correct passwords as keyed hashes. A broker has one; it is safe for concurrent use.
type Passwords struct {
	view  func() *metadata.View
	slots chan struct{} // a semaphore
	key   []byte        // of the hashes; it never leaves the process

	mu         sync.Mutex
	remembered map[string][]byte // by user; guarded by mu
}

// NewPasswords returns a Passwords for the users in the latest view.
func NewPasswords(view func() *metadata.View) *Passwords {
	return &Passwords{view: view, slots: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/4)),
		key: []byte(rand.Text()), remembered: map[string][]byte{}}
}

// Check returns the identity of the user with that name and password. The error is a *Failure, or
// that of ctx.
func (p *Passwords) Check(ctx context.Context, name, password string) (*Identity, error) {
	if a := findAccount(p.view(), name, scramKinds[:]); p.remembers(name, p.hash(a, password)) && a.genuine {
		return a.identity(), nil
	}
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// During the wait the password may have changed, or another connection may have proved it.
	view := p.view()
	a := findAccount(view, name, scramKinds[:])
	hash := p.hash(a, password)
	if p.remembers(name, hash) && a.genuine {
		return a.identity(), nil
	}
	salted, err := a.kind.Salted(password, a.credential.Salt, a.credential.Iterations)
	if err != nil {
		return nil, &Failure{Reason: Unavailable, Message: "the broker cannot check the password", Detail: err.Error()}
	}
	identity, err := a.verify(view, a.kind.StoredKey(salted))
	if err == nil {
		p.remember(identity.Name, hash)
	}
	return identity, err
}

// hash covers the credential too, so what is remembered no longer matches once that changes.
func (p *Passwords) hash(a account, password string) []byte {
	return scramKinds[0].MAC(p.key, string(a.credential.StoredKey)+password)
}

func (p *Passwords) remembers(name string, hash []byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return hmac.Equal(p.remembered[name], hash)
}

func (p *Passwords) remember(name string, hash []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.remembered) > metadata.MaxUsers { // some are deleted
		clear(p.remembered)
	}
	p.remembered[name] = hash
}

// plain is PLAIN (RFC 4616).
type plain struct{ passwords *Passwords }

// NewPlain returns the PLAIN mechanism.
func NewPlain(p *Passwords) Mechanism { return plain{p} }

func (plain) Name() string      { return Plain }
func (p plain) Start() Exchange { return &plainExchange{passwords: p.passwords} }

// plainExchange takes one message from the client: "[AUTHZID] NUL NAME NUL PASSWORD".
type plainExchange struct {
	passwords *Passwords
	name      string
}

func (e *plainExchange) Claimed() string { return e.name }

func (e *plainExchange) Step(ctx context.Context, token []byte) ([]byte, *Identity, error) {
	parts := strings.SplitN(string(token), "\x00", 4)
	if len(parts) != 3 {
		return nil, nil, Malformed(Plain, "want an authorization id, a user name and a password, with a NUL between them")
	}
	authzid, name, password := parts[0], parts[1], parts[2]
	switch e.name = strings.Clone(name); { // without the clone, the name would keep the password in memory
	case name == "" || password == "":
		return nil, nil, &Failure{Reason: BadCredentials, Message: "the user name or the password is empty"}
	case authzid != "" && authzid != name:
		return nil, nil, OtherIdentity()
	}
	identity, err := e.passwords.Check(ctx, name, password)
	return nil, identity, err
}
