package textfile

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

// PEM returns the bytes of a PEM file without a byte-order mark, which would hide the first block. Text between the
// blocks may have any encoding.
func PEM(b []byte) []byte {
	if text, err := Decode("", b); err == nil {
		return []byte(text)
	}
	return b
}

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
