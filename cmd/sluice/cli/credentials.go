package cli

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"

	"sluice.io/sluice/internal/text/textfile"
)

// credentials identify the user of a command to a node. They come from the environment, since other users of a machine
// can see the flags of its processes. Name and password may also be part of the URL.
type credentials struct {
	user, password, token string
}

// credentialsOf reads SLUICE_USER and SLUICE_PASSWORD, or SLUICE_TOKEN; and for TLS SLUICE_CA or SLUICE_PINNED_CERT, SLUICE_CERT and
// SLUICE_KEY, which name PEM files.
func credentialsOf(environ []string) (credentials, http.RoundTripper, error) {
	c := credentials{
		user:     lookup(environ, "SLUICE_USER"),
		password: lookup(environ, "SLUICE_PASSWORD"),
		token:    lookup(environ, "SLUICE_TOKEN"),
	}

	ca := lookup(environ, "SLUICE_CA")
	cert := lookup(environ, "SLUICE_CERT")
	key := lookup(environ, "SLUICE_KEY")
	pinned := lookup(environ, "SLUICE_PINNED_CERT")
	if ca == "" && cert == "" && pinned == "" {
		return c, http.DefaultTransport, nil
	}

	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		pool, err := textfile.Authorities(ca)
		if err != nil {
			return c, nil, fmt.Errorf("read SLUICE_CA: %w", err)
		}
		conf.RootCAs = pool
	} else if pinned != "" {
		if err := pin(conf, pinned); err != nil {
			return c, nil, err
		}
	}

	if cert != "" {
		pair, err := textfile.KeyPair(cert, key)
		if err != nil {
			return c, nil, fmt.Errorf("load SLUICE_CERT %s with SLUICE_KEY %s: %w", cert, key, err)
		}
		conf.Certificates = []tls.Certificate{pair}
	}

	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = conf
	return c, transport, nil
}

// pin makes conf accept exactly the first certificate in a file, under any host name. This lets a command on a node's own machine
// connect to localhost, which the node's certificate is rarely valid for.
func pin(conf *tls.Config, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read SLUICE_PINNED_CERT: %w", err)
	}

	certs := textfile.Certificates(text)
	conf.InsecureSkipVerify = true // the certificate is compared below
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		if len(certs) == 0 || !certs[0].Equal(s.PeerCertificates[0]) {
			return fmt.Errorf("the node's certificate is not the one in SLUICE_PINNED_CERT %s; set SLUICE_CA to reach other nodes", path)
		}
		return nil
	}
	return nil
}

func (c credentials) sign(r *http.Request) {
	switch {
	case c.token != "":
		r.Header.Set("Authorization", "Bearer "+c.token)
	case c.user != "":
		r.SetBasicAuth(c.user, c.password)
	}
}
