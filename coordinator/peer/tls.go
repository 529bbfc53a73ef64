package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/internal/textfile"
)

// TLSFiles names PEM files: the authority of the cluster, and this node's certificate and key.
type TLSFiles struct {
	CA, Cert, Key string
}

// Load returns the configuration of both sides: every node presents a certificate of the authority and requires one. It
// fails for anything that every peer would refuse. Certificate and key are read again for each handshake, so that a
// renewed certificate needs no restart. The authority is read once.
func (f TLSFiles) Load() (*tls.Config, error) {
	if f.CA == "" || f.Cert == "" || f.Key == "" {
		return nil, fmt.Errorf("TLS between peers needs all of peer.tls.ca, peer.tls.cert and peer.tls.key, got %q, %q, %q", f.CA, f.Cert, f.Key)
	}
	pool, err := textfile.Authorities(f.CA)
	if err != nil {
		return nil, fmt.Errorf("read peer.tls.ca: %w", err)
	}
	load := func() (*tls.Certificate, error) {
		cert, err := textfile.KeyPair(f.Cert, f.Key)
		if err != nil {
			return nil, fmt.Errorf("load peer.tls.cert %s with peer.tls.key %s: %w", f.Cert, f.Key, err)
		}
		return &cert, nil
	}
	cert, err := load()
	if err != nil {
		return nil, err
	}
	if err := f.check(cert, pool, time.Now()); err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		RootCAs:              pool,
		ClientCAs:            pool,
		ClientAuth:           tls.RequireAndVerifyClientCert,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return load() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return load() },
	}, nil
}

// check verifies this node's certificate in the way a peer will, as that of a server and as that of a client.
func (f TLSFiles) check(cert *tls.Certificate, authority *x509.CertPool, now time.Time) error {
	between := x509.NewCertPool()
	for _, der := range cert.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("peer.tls.cert %s: read its chain: %w", f.Cert, err)
		}
		between.AddCert(c)
	}
	for use, name := range map[x509.ExtKeyUsage]string{x509.ExtKeyUsageServerAuth: "serverAuth", x509.ExtKeyUsageClientAuth: "clientAuth"} {
		_, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: authority, Intermediates: between, CurrentTime: now,
			KeyUsages: []x509.ExtKeyUsage{use}})
		invalid := x509.CertificateInvalidError{}
		switch {
		case err == nil:
		case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
			return fmt.Errorf("peer.tls.cert %s is not valid for %s; each node is both server and client, so it needs serverAuth and clientAuth: %w",
				f.Cert, name, err)
		case errors.As(err, &x509.UnknownAuthorityError{}):
			return fmt.Errorf("peer.tls.cert %s is not signed by the authority in peer.tls.ca %s, so other nodes would refuse it: %w",
				f.Cert, f.CA, err)
		default:
			return fmt.Errorf("other nodes would refuse peer.tls.cert %s: %w", f.Cert, err)
		}
	}
	return nil
}
