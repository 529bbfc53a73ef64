package kafka

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"time"

	"sluice.io/sluice/internal/auth/reload"
)

// TLS returns the TLS configuration for the ssl.* properties of a client, for other services that are configured like
// Kafka clients. The client certificate is reloaded when its files change. The error consists of *ConfigErrors.
func TLS(p Properties) (*tls.Config, error) {
	r := &propertyReader{p: p}
	current := r.reloadingTLS()
	if current == nil {
		return nil, errors.Join(r.errs...)
	}

	noLog := slog.New(slog.DiscardHandler)
	c := current.Get(noLog).Clone()
	c.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		for _, cert := range current.Get(noLog).Certificates {
			if request.SupportsCertificate(&cert) == nil {
				return &cert, nil
			}
		}
		return &tls.Certificate{}, nil // the server decides whether it needs one
	}
	return c, nil
}

// reloadingTLS returns the TLS configuration as a value that follows its files, or nil after reporting errors.
func (r *propertyReader) reloadingTLS() *reload.Value[*tls.Config] {
	var paths []string
	for _, key := range []string{
		"ssl.truststore.location", "ssl.ca.location", "ssl.keystore.location", "ssl.key.location", "ssl.certificate.location",
	} {
		if path, _ := r.first(key); path != "" {
			paths = append(paths, path)
		}
	}

	current, err := reload.New(func() (*tls.Config, error) {
		again := &propertyReader{p: r.p}
		c := again.tls()
		return c.Config, errors.Join(again.errs...)
	}, paths...)
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		r.errs = append(r.errs, joined.Unwrap()...)
	}
	return current
}

// connect opens a connection to a broker. It starts TLS itself, because Sarama would use one configuration forever.
func (c *Client) connect(network, addr string) (net.Conn, error) {
	conn, err := c.dialer.Dial(network, addr)
	if err != nil || c.settings.tls == nil {
		return conn, err
	}

	conf := c.settings.tls.Get(c.log).Clone()
	conf.ServerName, _, _ = net.SplitHostPort(addr)
	secured := tls.Client(conn, conf)
	_ = conn.SetDeadline(time.Now().Add(c.settings.conf.Net.DialTimeout))
	if err := secured.HandshakeContext(c.ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}

	_ = conn.SetDeadline(time.Time{})
	return secured, nil
}

// Expiries returns when the client certificate and the trust store expire, by the property that supplies each. A chain expires with
// the first of its certificates. A store expires with its last entry, since stores often keep old entries that nothing depends on.
func Expiries(p Properties) (map[string]time.Time, error) {
	r := &propertyReader{p: p}
	c := r.tls()
	return c.expiries, errors.Join(r.errs...)
}

// tlsConfig is a TLS configuration and the result of Expiries for it.
type tlsConfig struct {
	*tls.Config
	expiries map[string]time.Time
}

// trust adds the authorities that the property key supplies.
func (c tlsConfig) trust(key string, authorities []*x509.Certificate) {
	c.RootCAs = x509.NewCertPool()
	for _, cert := range authorities {
		c.RootCAs.AddCert(cert)
		c.validUntil(key, cert.NotAfter)
	}
}

// present sets the client certificates that the property key supplies.
func (c tlsConfig) present(key string, identities ...tls.Certificate) {
	c.Certificates = identities
	for _, id := range identities {
		end := id.Leaf.NotAfter
		for _, der := range id.Certificate[1:] {
			if cert, err := x509.ParseCertificate(der); err == nil && cert.NotAfter.Before(end) {
				end = cert.NotAfter
			}
		}
		c.validUntil(key, end)
	}
}

func (c tlsConfig) validUntil(key string, end time.Time) {
	if end.After(c.expiries[key]) {
		c.expiries[key] = end
	}
}
