package textfile

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
)

// PEM returns the bytes of a PEM file without a byte-order mark, which would hide the first block. Text between the
// blocks may have any encoding.
func PEM(b []byte) []byte { return withoutMark(b) }

// KeyPair reads a certificate and its key from two PEM files.
func KeyPair(cert, key string) (tls.Certificate, error) {
	certText, err := os.ReadFile(cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	keyText, err := os.ReadFile(key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(PEM(certText), PEM(keyText))
}

// Authorities reads the certificates of a PEM file by which others are judged.
func Authorities(path string) (*x509.CertPool, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(PEM(text)) {
		return nil, fmt.Errorf("%s holds no certificate in PEM format", path)
	}
	return pool, nil
}

// Certificates returns the certificates in PEM text. Like x509.CertPool, it skips other blocks and those that it cannot parse.
func Certificates(text []byte) []*x509.Certificate {
	var out []*x509.Certificate
	for block, rest := pem.Decode(PEM(text)); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); block.Type == "CERTIFICATE" && err == nil {
			out = append(out, cert)
		}
	}
	return out
}
