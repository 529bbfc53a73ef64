package node

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestRenewedCertificates: a new certificate is shown from the next connection on, and a broken one leaves the last good one in use.
func TestRenewedCertificates(t *testing.T) {
	t.Parallel()
	ca := proc.NewAuthority(t, "an authority")
	_, cert, key := ca.Issue(t, "first", nil)
	var log strings.Builder
	conf, err := restTLS(settings.RESTTLS{Cert: cert, Key: key}, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}

	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	shown := func() string {
		t.Helper()
		done := make(chan error, 1)
		go func() {
			c, err := ln.Accept()
			if err == nil {
				err = tls.Server(c, conf).Handshake()
				defer c.Close()
			}
			done <- err
		}()

		c, err := tls.Dial("tcp", ln.Addr().String(), &tls.Config{InsecureSkipVerify: true}) // only the name is looked at
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()

		if err := <-done; err != nil {
			t.Fatal(err)
		}
		return c.ConnectionState().PeerCertificates[0].Subject.CommonName
	}

	move := func(from, to string) {
		t.Helper()
		text, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, append([]byte("\ufeff"), text...), 0o600) // as some editors save it
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	first := shown()
	_, newCert, newKey := ca.Issue(t, "second", nil)
	move(newCert, cert)
	if got := shown(); got != first || !strings.Contains(log.String(), "stays in use") {
		t.Errorf("with a certificate and the key of another: %s; the log says %q", got, log.String())
	}

	move(newKey, key)
	if got := shown(); got == first {
		t.Errorf("after the renewal the certificate is that of %s", got)
	}
}

func TestOpenness(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		s    settings.Settings
		want []string
	}{
		{settings.Settings{RESTListen: ":8083", PeerListen: ":8093"}, []string{"rest.listen :8083", "peer.listen :8093", "access.users",
			"cluster.secret", "access.required"}},
		{settings.Settings{RESTListen: "127.0.0.1:8083", PeerListen: "[::1]:8093"}, nil},
		{settings.Settings{RESTListen: "localhost:8083", PeerListen: ":8093"}, []string{"may join"}},
		{settings.Settings{RESTListen: "localhost:8083", PeerListen: ":8093", ClusterSecret: "s"}, nil},
		{settings.Settings{RESTListen: "localhost:8083", PeerListen: ":8093", ClusterSecret: "s", PeerTLSOptional: true},
			[]string{"may join", "peer.tls.optional"}},
	} {
		got := Openness(&c.s)
		if (got == "") != (c.want == nil) {
			t.Errorf("%+v: %q", c.s, got)
		}
		for _, w := range c.want {
			if !strings.Contains(got, w) {
				t.Errorf("%q lacks %q", got, w)
			}
		}

		c.s.AccessRequired = true
		if _, err := checkAccess(&c.s, slog.New(slog.DiscardHandler)); (err == nil) != (c.want == nil || c.s.PeerTLSOptional) {
			t.Errorf("access.required with %+v: %v", c.s, err)
		}
	}
}

func TestClosedText(t *testing.T) {
	t.Parallel()
	const local, users = "127.0.0.1:0", "users"
	for _, c := range []struct {
		s    settings.Settings
		want string
	}{
		{settings.Settings{RESTListen: local, PeerListen: local},
			"only this machine reaches rest.listen, and only this machine reaches peer.listen"},
		{settings.Settings{Access: access.Config{Users: users}, PeerListen: local},
			"callers are authenticated, and only this machine reaches peer.listen"},
		{settings.Settings{Access: access.Config{Users: users}, ClusterSecret: "s"},
			"callers are authenticated, and so are joining nodes"},
		{settings.Settings{RESTListen: local, ClusterSecret: "s"},
			"only this machine reaches rest.listen, and joining nodes are authenticated"},
	} {
		if got := closedText(&c.s); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestLakeAllowed(t *testing.T) {
	t.Parallel()
	open := &settings.Settings{LakeURL: "file:///srv/lake"}
	own := &settings.Settings{LakeURL: "file:///srv/lake", Access: access.Config{Users: "users"}}
	named := &settings.Settings{
		LakeURL:     "s3://lake/a?region=x",
		LakeAllowed: []string{"s3://lake/", "file:///data", "s3://own?endpoint=http://store"},
	}

	for _, c := range []struct {
		s       *settings.Settings
		url     string
		refused bool
		doubted bool
	}{
		{open, "file:///srv/lake/x", false, false}, {open, "file:///srv/moved", false, true},
		{own, "file:///srv/lake", false, false}, {own, "file:///srv/lake/b", false, false}, {own, "file:///srv/lake2", true, false},
		{own, "file:///srv/lake/../../etc", true, false}, {own, "s3://elsewhere", false, true},
		{own, "file:///srv/lake/%2e%2e/%2E./etc", true, false}, {own, "FILE:///etc", true, false},
		{own, "file:///srv/lake#/../../etc", true, false},
		{own, "file:///srv/lake?/../../etc", true, false}, {own, "file:///srv/l%61ke/b", false, false},
		{named, "s3://lake/b", false, false}, {named, "s3://lake/a/b?region=x", false, false},
		{named, "s3://lake/b?endpoint=http://elsewhere", true, false},
		{named, "s3://own/b?endpoint=http://store", false, false}, {named, "s3://own/b?endpoint=http://elsewhere", true, false},
		{named, "s3://lakes/b", true, false}, {named, "file:///data/x", false, false}, {named, "gs://x", true, false},
		{&settings.Settings{}, "file:///anywhere", false, false},
	} {
		refused, doubtful := lakeAllowed(c.s)(c.url)
		if (refused != "") != c.refused || (doubtful != "") != c.doubted {
			t.Errorf("%s: %q, %q", c.url, refused, doubtful)
		}
	}
}

// TestPagesOfOtherSites checks that pages of the configured origins can call a node from a browser, and that others
// cannot change anything.
func TestPagesOfOtherSites(t *testing.T) {
	n := startNode(t, broker.Start(t).Servers(), nil, "access.control.allow.origin", "https://shop.example")
	for site, want := range map[string]int{"https://shop.example": http.StatusNotFound, "https://evil.example": http.StatusForbidden} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL()+"/connectors/none/restart", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Origin", site)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		resp.Body.Close()
		allowed := resp.Header.Get("Access-Control-Allow-Origin")
		if resp.StatusCode != want || (allowed == site) != (want == http.StatusNotFound) {
			t.Errorf("a page of %s: %d, allowed: %q", site, resp.StatusCode, allowed)
		}
	}
}

func TestWhichAddressesOnlyThisMachineReaches(t *testing.T) {
	t.Parallel()

	for address, want := range map[string]bool{"localhost:1": true, "[::1]:1": true, ":1": false, "0.0.0.0:1": false, "n.invalid:1": false} {
		expect.Equal(t, loopback(address), want, address)
	}
}
