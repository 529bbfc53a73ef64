package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// ping sends a request over a new connection.
func ping(t *testing.T, from, to *tls.Config) error {
	t.Helper()
	l, err := Security{TLS: to}.Listen(net.Listen, "127.0.0.1:0", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	l.Serve(echo)
	client := Security{TLS: from}.NewClient(nil)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = client.Call(ctx, l.Addr().String(), &peerv1.Request{})
	return err
}

// TestAuthorityChangesFileByFile replaces the authority of two running nodes, which must reach each other after every single file.
func TestAuthorityChangesFileByFile(t *testing.T) {
	t.Parallel()
	before := proc.NewAuthority(t, "before")
	newCA, newCert, newKey := proc.NewAuthority(t, "after").Issue(t, "node", nil)
	start := func() (TLSFiles, *tls.Config) {
		ca, cert, key := before.Issue(t, "node", nil)
		files := TLSFiles{CA: ca, Cert: cert, Key: key}
		conf, err := files.Load()
		if err != nil {
			t.Fatal(err)
		}
		return files, conf
	}

	a, confA := start()
	b, confB := start()
	for i, step := range [][]string{
		{a.CA, a.CA, newCA}, {b.CA, b.CA, newCA},
		{a.Cert, newCert}, {a.Key, newKey}, {b.Key, newKey}, {b.Cert, newCert},
		{a.CA}, {a.CA, newCA}, {b.CA, newCA},
	} {
		proc.Replace(t, step[0], step[1:]...)
		if err := errors.Join(ping(t, confA, confB), ping(t, confB, confA)); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}

	outdated, conf := start()
	proc.Replace(t, outdated.CA, outdated.CA, newCA)
	if ping(t, conf, confA) == nil || ping(t, confA, conf) == nil {
		t.Error("a certificate of the removed authority is accepted")
	}
}
