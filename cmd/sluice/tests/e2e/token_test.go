package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
)

// tokenClient returns a client that trusts one authority and sends a bearer token.
func tokenClient(ca, token string) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	return &http.Client{Transport: tokenTransport{token: token, next: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}}
}

type tokenTransport struct {
	token string
	next  http.RoundTripper
}

func (t tokenTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+t.token)
	return t.next.RoundTrip(r)
}
