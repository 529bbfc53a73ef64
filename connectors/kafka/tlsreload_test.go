package kafka

import (
	"crypto/tls"
	"crypto/x509"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/text/textfile"
)

// brokerTLS returns the configuration of a server that requires a client certificate of the authority in the file ca.
func brokerTLS(t *testing.T, ca, cert, key string) *tls.Config {
	t.Helper()
	pair, err := textfile.KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}

	pool, err := textfile.Authorities(ca)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
}

// TestStoresAreReloaded moves a broker to another authority. A running client follows as soon as its files are replaced.
func TestStoresAreReloaded(t *testing.T) {
	t.Parallel()
	const keys, trusted = "ssl.keystore.location", "ssl.truststore.location"
	bundle := write(t, text(t, stores+"client.pem")+text(t, stores+"client.key"))
	for name, renewed := range map[string]Properties{
		"JKS":    {keys: stores + "key.jks", trusted: stores + "trust.jks"},
		"PKCS12": {keys: stores + "key.p12", trusted: stores + "trust.p12"},
		"PEM":    {keys: bundle, trusted: stores + "ca.pem"},
		"separate files": {
			"ssl.certificate.location": stores + "client.pem",
			"ssl.key.location":         stores + "client.key",
			"ssl.ca.location":          stores + "ca.pem",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ca, cert, key := proc.NewAuthority(t, "before").Issue(t, "before", nil)
			var server atomic.Pointer[tls.Config]
			server.Store(brokerTLS(t, ca, cert, key))
			b := broker.Start(t, kfake.TLS(&tls.Config{
				GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return server.Load(), nil },
			}))
			p := Properties{
				"bootstrap.servers":                     b.Servers(),
				"security.protocol":                     "SSL",
				"ssl.endpoint.identification.algorithm": "",
				"ssl.keystore.password":                 "of-store",
				"ssl.truststore.password":               "of-store",
				"ssl.key.password":                      "of-the-key",
			}

			for property := range renewed {
				p[property] = write(t, text(t, cert)+text(t, ca)+text(t, key))
			}
			c, err := Dial(t.Context(), p, Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()

			ofRegistry, err := TLS(p)
			if err != nil {
				t.Fatal(err)
			}

			connect := func() error {
				l, err := c.link(b.Servers())
				if err == nil {
					l.close()
				}
				return err
			}

			for property := range renewed {
				proc.Replace(t, p[property])
			}
			if err := connect(); err != nil {
				t.Fatalf("empty files have replaced the certificates: %v", err)
			}

			server.Store(brokerTLS(t, stores+"ca.pem", bundle, bundle))
			c.dialer.closeAll()
			if connect() == nil {
				t.Fatal("the old certificates still work")
			}

			for property, file := range renewed {
				proc.Replace(t, p[property], file)
			}
			if err := connect(); err != nil {
				t.Fatal(err)
			}

			if !eventually(func() bool {
				_, err = c.metadata(t.Context(), []string{})
				return err == nil
			}) {
				t.Errorf("the control connection does not recover: %v", err)
			}

			got, err := ofRegistry.GetClientCertificate(&tls.CertificateRequestInfo{
				Version:          tls.VersionTLS13,
				SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256},
			})
			if err != nil || !got.Leaf.Equal(server.Load().Certificates[0].Leaf) {
				t.Errorf("other services do not get the renewed certificate: %v", err)
			}

			ends, err := Expiries(p)
			if err != nil || len(ends) != 2 {
				t.Fatalf("expiry times %v, %v", ends, err)
			}
			for property, end := range ends {
				if p[property] == "" || end.Year() != got.Leaf.NotAfter.Year() {
					t.Errorf("%s expires at %s, want %s", property, end, got.Leaf.NotAfter)
				}
			}
		})
	}
}

func TestBrokerHostNameIsVerified(t *testing.T) {
	t.Parallel()
	authority := proc.NewAuthority(t, "authority")
	ca, cert, key := authority.Issue(t, "client", nil)
	good := broker.Start(t, kfake.TLS(brokerTLS(t, ca, cert, key)))
	c := dial(t, good, "security.protocol", "SSL", "ssl.ca.location", ca, "ssl.certificate.location", cert, "ssl.key.location", key)
	_, cert, key = authority.Issue(t, "elsewhere", func(c *x509.Certificate) { c.IPAddresses = nil })
	_, err := c.link(broker.Start(t, kfake.TLS(brokerTLS(t, ca, cert, key))).Servers())
	says(t, err, "x509", "127.0.0.1")
}
