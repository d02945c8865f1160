package certs_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/auth/certs/certstest"
)

func newStore(t *testing.T, files certs.Files) (*certs.Store, *bytes.Buffer) {
	t.Helper()
	var lines bytes.Buffer
	store, err := certs.NewStore(files, slog.New(slog.NewTextHandler(&lines, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return store, &lines
}

// A new certificate with the old key changes nothing, not even the CAs that came with it.
func TestReloadSwapsAllFilesOrNone(t *testing.T) {
	dir, ca := t.TempDir(), certstest.NewCA(t, "new CA")
	files := certstest.NewCA(t, "old CA").Issue(certstest.Spec{}).Write(dir)
	store, lines := newStore(t, files)
	old, renewed := store.Bundle(), ca.Issue(certstest.Spec{})
	if err := store.Reload(); err != nil || store.Bundle() != old || lines.Len() > 0 {
		t.Fatalf("without a change: %v\n%s", err, lines)
	}
	write(t, files.Certificate, string(renewed.PEM))
	write(t, files.CA, string(ca.PEM))
	first, second := store.Reload(), store.Reload()
	if first == nil || second == nil || store.Bundle() != old || store.Failures() != 2 ||
		!strings.Contains(store.Problem(), "does not belong") || strings.Count(lines.String(), "\n") != 1 {
		t.Fatalf("with the old key: %d failures\n%s", store.Failures(), lines)
	}
	write(t, files.Key, string(renewed.KeyPEM))
	if err := store.Reload(); err != nil || store.Problem() != "" || !store.Bundle().Certificate.Leaf.Equal(renewed.Leaf) ||
		!store.Bundle().CAs[0].Equal(ca.Leaf) || !strings.Contains(lines.String(), certs.Serial(renewed.Leaf)) {
		t.Fatalf("with the new key: %v\n%s", err, lines)
	}

	errNamed := errors.New("it has a name")
	err := store.Require(func(b *certs.Bundle) error {
		if b.Certificate.Leaf.Subject.CommonName != "" {
			return errNamed
		}
		return nil
	})
	ca.Issue(certstest.Spec{Name: "name"}).Write(dir)
	if err != nil || !errors.Is(store.Reload(), errNamed) || !store.Bundle().Certificate.Leaf.Equal(renewed.Leaf) {
		t.Errorf("with a check that fails: %v\n%s", err, lines)
	}
}

func TestExpiries(t *testing.T) {
	in := func(days int) certstest.Spec {
		return certstest.Spec{Name: "CA", NotAfter: time.Now().AddDate(0, 0, days)}
	}
	ca, other := certstest.NewCAWith(t, in(1)), certstest.NewCAWith(t, in(5))
	team := ca.Intermediate(in(9))
	renewal := *ca.Leaf
	renewal.NotAfter = in(100).NotAfter
	der, err := x509.CreateCertificate(rand.Reader, &renewal, &renewal, ca.Leaf.PublicKey, ca.TLS.PrivateKey.(crypto.Signer))
	if err != nil {
		t.Fatal(err)
	}
	files := team.Issue(in(50)).Write(t.TempDir())
	write(t, files.CA, string(ca.PEM)+string(other.PEM)+block("CERTIFICATE", der))
	store, _ := newStore(t, files)
	sharing, _ := newStore(t, certs.Files{CA: files.CA})
	got := certs.Expiries([]*certs.Store{store, sharing})
	if len(got) != 2 || !got[0].CA || !got[0].Certificate.Equal(other.Leaf) || got[1].File != files.Certificate || !got[1].Certificate.Equal(team.Leaf) {
		t.Errorf("%v", got)
	}
}
