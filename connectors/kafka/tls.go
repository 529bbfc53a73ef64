package kafka

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"strings"
	"time"

	"sluice.io/sluice/connectors/kafka/internal/keystore"
	"sluice.io/sluice/internal/text/textfile"
)

const keyPasswordKey = "ssl.key.password"

// tls returns the TLS configuration. As in Java, the content of a store decides how it is read, not its declared type.
func (r *propertyReader) tls() tlsConfig {
	c := tlsConfig{Config: &tls.Config{MinVersion: tls.VersionTLS12}, expiries: map[string]time.Time{}}
	for _, key := range []string{"ssl.truststore.type", "ssl.keystore.type"} {
		r.oneOf(key, "", "PEM", "JKS", "PKCS12")
	}
	r.roots(c)
	r.clientCertificate(c)

	if v, set := r.p["ssl.endpoint.identification.algorithm"]; set && strings.TrimSpace(v) == "" {
		verifyChainOnly(c.Config)
	} else if set && !strings.EqualFold(strings.TrimSpace(v), "https") && !strings.EqualFold(strings.TrimSpace(v), "none") {
		r.fail("ssl.endpoint.identification.algorithm", "it must be https, or empty to accept any host name")
	} else if set && strings.EqualFold(strings.TrimSpace(v), "none") {
		verifyChainOnly(c.Config)
	}

	if strings.EqualFold(strings.TrimSpace(r.p["enable.ssl.certificate.verification"]), "false") {
		c.InsecureSkipVerify = true
		c.VerifyConnection = nil
	}
	return c
}

// material returns the content of the first of the files that is set, or else the first of the texts, and its property.
func (r *propertyReader) material(files []string, texts ...string) (content []byte, key string) {
	path, key := r.first(files...)
	if path == "" {
		text, key := r.first(texts...)
		return keystore.Unfold(text), key
	}

	b, err := os.ReadFile(path)
	switch {
	case err != nil:
		r.fail(key, "the file cannot be read: %v", err)
	case len(b) == 0:
		r.fail(key, "the file is empty")
	case !keystore.IsStore(b):
		b = textfile.PEM(b)
	}

	return b, key
}

// unreadable reports the error of a store or a key under the property that is to blame.
func (r *propertyReader) unreadable(key, passwordKey string, err error) {
	switch {
	case errors.Is(err, keystore.ErrStorePassword):
		r.wrongPassword(passwordKey, "the store in "+key)
	case errors.Is(err, keystore.ErrKeyPassword):
		r.wrongPassword(keyPasswordKey, "the private key in "+key)
	default:
		r.fail(key, "%v", err)
	}
}

// wrongPassword reports that the property key does not open what.
func (r *propertyReader) wrongPassword(key, what string) {
	switch v := r.p[key]; {
	case v == "":
		r.fail(key, "set the password of %s", what)
	case strings.HasPrefix(v, "${env:") || strings.HasPrefix(v, "${file:"):
		r.fail(key, "references such as ${env:…} work only in connectors; in the node's settings write the password itself, or set the "+
			"variable SLUICE_KAFKA_%s", strings.ToUpper(strings.ReplaceAll(key, ".", "_")))
	default:
		r.fail(key, "the password is wrong; set the password of %s", what)
	}
}

func (r *propertyReader) roots(c tlsConfig) {
	text, key := r.first("ssl.truststore.certificates", "ssl.ca.pem")
	content := keystore.Unfold(text)
	if text == "" {
		content, key = r.material([]string{"ssl.truststore.location", "ssl.ca.location"}, key)
	}
	if len(content) == 0 {
		return
	}

	if !keystore.IsStore(content) {
		certs := textfile.Certificates(content)
		if len(certs) == 0 {
			r.fail(key, "it is not a JKS or PKCS#12 store, and it contains no PEM certificate (-----BEGIN CERTIFICATE-----)")
		}
		c.trust(key, certs)
		return
	}

	certs, err := keystore.Trusted(content, r.p["ssl.truststore.password"])
	if err == nil && len(certs) == 0 {
		err = errors.New("the trust store contains no certificate; add the CA certificate with keytool -importcert")
	}
	if err != nil {
		r.unreadable(key, "ssl.truststore.password", err)
	}
	c.trust(key, certs)
}

func (r *propertyReader) clientCertificate(c tlsConfig) {
	const store = "ssl.keystore.location" // has both key and chain, also as PEM
	before := len(r.errs)
	key, keyName := r.material([]string{"ssl.key.location", store}, "ssl.keystore.key", "ssl.key.pem")
	if len(r.errs) > before {
		return
	}

	if keystore.IsStore(key) {
		identities, err := keystore.Identities(key, r.p["ssl.keystore.password"], r.p[keyPasswordKey])
		if err != nil {
			r.unreadable(keyName, "ssl.keystore.password", err)
			return
		}
		c.present(keyName, identities...)
		return
	}

	chain, name := r.material([]string{"ssl.certificate.location", store}, "ssl.keystore.certificate.chain", "ssl.certificate.pem")
	if len(r.errs) > before || (len(chain) == 0 && len(key) == 0) {
		return
	}
	key, err := keystore.DecryptPEM(key, r.p[keyPasswordKey])
	if err != nil {
		r.unreadable(keyName, keyPasswordKey, err)
		return
	}

	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		r.fail(name, "the certificate does not match the key: %v", err)
		return
	}
	c.present(name, pair)
}

// verifyChainOnly makes c verify the broker's chain but not its host name, as an empty
// ssl.endpoint.identification.algorithm requests.
func verifyChainOnly(c *tls.Config) {
	roots := c.RootCAs
	c.InsecureSkipVerify = true // the chain is verified below
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return errors.New("the broker presents no certificate")
		}
		options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		_, err := s.PeerCertificates[0].Verify(options)
		return err
	}
}
