package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"sluice.io/sluice/internal/auth/reload"
	"sluice.io/sluice/internal/text/textfile"
)

// TLSFiles names PEM files: the authority of the cluster, and this node's certificate and key.
type TLSFiles struct {
	CA, Cert, Key string
}

// Load is Reloading without a log.
func (f TLSFiles) Load() (*tls.Config, error) { return f.Reloading(slog.New(slog.DiscardHandler)) }

// Reloading returns the configuration of both sides: every node presents a certificate of the authority and requires one. It fails
// for anything that every peer would refuse. When the files change, Listener and Client use them for new connections, unless they
// would fail in that way.
func (f TLSFiles) Reloading(log *slog.Logger) (*tls.Config, error) {
	current, err := reload.New(f.read, f.CA, f.Cert, f.Key)
	if err != nil {
		return nil, err
	}

	conf := current.Get(log).conf.Clone()
	conf.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Get(log).conf, nil }
	conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &current.Get(log).conf.Certificates[0], nil
	}
	return conf, nil
}

// Expiry returns when the certificate in the files expires, and when the authority that has signed it does.
func (f TLSFiles) Expiry() (cert, authority time.Time, err error) {
	id, err := f.read()
	if err != nil {
		return cert, authority, err
	}

	// There are several chains if an authority was renewed with the same key. The certificate works as long as any of them does.
	for _, chain := range id.chains {
		signers := chain[min(1, len(chain)-1):] // a self-signed certificate is its own authority
		first := slices.MinFunc(signers, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(authority) {
			authority = first.NotAfter
		}
	}
	return id.chains[0][0].NotAfter, authority, nil
}

// identity is the content of valid TLSFiles.
type identity struct {
	conf   *tls.Config
	chains [][]*x509.Certificate // from the node's certificate to an authority
}

func (f TLSFiles) read() (*identity, error) {
	if f.CA == "" || f.Cert == "" || f.Key == "" {
		return nil, fmt.Errorf("TLS between peers needs all of peer.tls.ca, peer.tls.cert and peer.tls.key, got %q, %q, %q", f.CA, f.Cert, f.Key)
	}
	pool, err := textfile.Authorities(f.CA)
	if err != nil {
		return nil, fmt.Errorf("read peer.tls.ca: %w", err)
	}

	cert, err := textfile.KeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, fmt.Errorf("load peer.tls.cert %s with peer.tls.key %s: %w", f.Cert, f.Key, err)
	}
	chains, err := f.verify(&cert, pool)
	if err != nil {
		return nil, err
	}
	return &identity{conf: mutualTLS(cert, pool), chains: chains}, nil
}

// mutualTLS returns a configuration for both sides. As a client it presents its certificate even to a server that asks for another
// authority, so that the server logs the real cause.
func mutualTLS(cert tls.Certificate, authorities *x509.CertPool) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		RootCAs:              authorities,
		ClientCAs:            authorities,
		ClientAuth:           tls.RequireAndVerifyClientCert,
		Certificates:         []tls.Certificate{cert},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil },
	}
}

// currentConfig returns conf with the present content of its files. Package tls lets only servers replace their configuration for
// each connection. Since both sides have the same one, the client uses that hook as well.
func currentConfig(conf *tls.Config) *tls.Config {
	if conf.GetConfigForClient != nil {
		if current, err := conf.GetConfigForClient(&tls.ClientHelloInfo{}); err == nil && current != nil {
			return current
		}
	}
	return conf
}

// dialConfig returns the configuration for a connection to address.
func dialConfig(conf *tls.Config, address string) *tls.Config {
	conf = currentConfig(conf).Clone()
	if conf.ServerName == "" {
		conf.ServerName, _, _ = net.SplitHostPort(address)
	}
	return conf
}

// verify verifies this node's certificate in the way a peer will, as that of a server and as that of a client.
func (f TLSFiles) verify(cert *tls.Certificate, authority *x509.CertPool) (chains [][]*x509.Certificate, err error) {
	between := x509.NewCertPool()
	for _, der := range cert.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("peer.tls.cert %s: read its chain: %w", f.Cert, err)
		}
		between.AddCert(c)
	}

	for use, name := range map[x509.ExtKeyUsage]string{x509.ExtKeyUsageServerAuth: "serverAuth", x509.ExtKeyUsageClientAuth: "clientAuth"} {
		chains, err = cert.Leaf.Verify(x509.VerifyOptions{Roots: authority, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{use}})
		invalid := x509.CertificateInvalidError{}
		switch {
		case err == nil:
		case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
			return nil, fmt.Errorf("peer.tls.cert %s is not valid for %s; each node is both server and client, so it needs serverAuth and "+
				"clientAuth: %w", f.Cert, name, err)
		case errors.As(err, &x509.UnknownAuthorityError{}):
			return nil, fmt.Errorf("peer.tls.cert %s is not signed by the authority in peer.tls.ca %s, so other nodes would refuse it: %w",
				f.Cert, f.CA, err)
		default:
			return nil, fmt.Errorf("other nodes would refuse peer.tls.cert %s: %w", f.Cert, err)
		}
	}

	return chains, nil
}
