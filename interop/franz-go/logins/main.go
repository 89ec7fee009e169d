// Logs in over SASL_SSL with franz-go: see ../../README.md. Usage: logins BOOTSTRAP CA [MECHANISM USER PASSWORD]...
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ca, err := os.ReadFile(os.Args[2])
	must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	for login := range slices.Chunk(os.Args[3:], 3) {
		user, password := login[1], login[2]
		mechanism := map[string]sasl.Mechanism{
			"PLAIN":         plain.Auth{User: user, Pass: password}.AsMechanism(),
			"SCRAM-SHA-256": scram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
			"SCRAM-SHA-512": scram.Auth{User: user, Pass: password}.AsSha512Mechanism(),
		}[login[0]]
		client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(mechanism))
		must(err)
		if err := client.Ping(context.Background()); errors.Is(err, kerr.SaslAuthenticationFailed) {
			fmt.Println("refused")
		} else {
			must(err)
			must(client.ProduceSync(context.Background(), &kgo.Record{Topic: "logins", Value: []byte("hello")}).FirstErr())
			fmt.Println("in")
		}
		client.Close()
	}
}
