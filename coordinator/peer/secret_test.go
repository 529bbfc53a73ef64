package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	peerv1 "sluice.io/sluice/proto/peer/v1"
)

func secretTLS(t *testing.T, secret string) *tls.Config {
	t.Helper()
	if secret == "" {
		return nil
	}
	conf, err := SecretTLS(secret)
	if err != nil {
		t.Fatal(err)
	}
	return conf
}

// TestPeerWithoutSecretIsRefused: nodes with the same secret can communicate. If the secrets differ, or only one side
// has one, both sides report the reason.
func TestPeerWithoutSecretIsRefused(t *testing.T) {
	t.Parallel()
	const ours, other = "sixteen characters", "sixteen other characters"
	for _, c := range []struct{ name, server, client, why string }{
		{"the same", ours, ours, ""},
		{"another one", ours, other, "cluster.secret"},
		{"none", ours, "", "cluster.secret"},
		{"none on the other side", "", ours, "cluster.secret"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var log strings.Builder
			l, err := Security{TLS: secretTLS(t, c.server)}.Listen(net.Listen, "127.0.0.1:0", slog.New(slog.NewTextHandler(&log, nil)))
			if err != nil {
				t.Fatal(err)
			}

			l.Serve(echo)
			client := Security{TLS: secretTLS(t, c.client)}.NewClient(nil)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()

			_, err = client.Call(ctx, l.Addr().String(), &peerv1.Request{})
			client.Close()
			if cerr := l.Close(); cerr != nil {
				t.Error(cerr)
			}

			if c.why == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}

			if err == nil || !strings.Contains(err.Error(), c.why) {
				t.Errorf("the caller learns %v", err)
			}
			if c.server != "" && !strings.Contains(log.String(), "cluster.secret") {
				t.Errorf("the node that refused says %q", log.String())
			}
		})
	}

	if _, err := SecretTLS("short"); err == nil {
		t.Error("a short secret is accepted")
	}
}

// TestSecretChangesNodeByNode checks that two nodes communicate exactly if they have a secret in common.
func TestSecretChangesNodeByNode(t *testing.T) {
	t.Parallel()
	const before, after = "sixteen characters", "sixteen other characters"
	both, err := SecretsTLS(after, before)
	if err != nil {
		t.Fatal(err)
	}

	for name, other := range map[string]*tls.Config{"the old secret": secretTLS(t, before), "the new one": secretTLS(t, after), "both": both} {
		if err := errors.Join(ping(t, both, other), ping(t, other, both)); err != nil {
			t.Errorf("a node with %s: %v", name, err)
		}
	}

	stranger := secretTLS(t, "the secret of another cluster")
	stranger.RootCAs = both.RootCAs // only the node under test may be the one that refuses
	stranger.ClientCAs = both.ClientCAs
	if ping(t, both, stranger) == nil || ping(t, stranger, both) == nil {
		t.Error("a node with neither secret is accepted")
	}
}
