package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"
	"strings"

	"github.com/millrace/millrace/client"
)

func ExampleWithSCRAM() {
	ctx := context.Background()
	caPEM, err := os.ReadFile("ca.crt")
	if err != nil {
		log.Fatal(err)
	}
	passwordFile, err := os.ReadFile("billing.password")
	if err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(caPEM)
	c, err := client.Open(ctx, []string{"broker-1:9092"},
		client.WithTLS(&tls.Config{RootCAs: roots}),
		client.WithSCRAM("billing", strings.TrimRight(string(passwordFile), "\r\n")))
	if err != nil {
		log.Fatalf("%v; %s", err, client.Hint(err))
	}
	defer c.Close()
}
