package node

import (
	"log/slog"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachPortOpensWithItsOwnAuthentication(t *testing.T) {
	t.Parallel()
	const users, secret = "ACCESS_USERS=/dev/null ", "CLUSTER_SECRET=0123456789abcdef "
	for given, want := range map[string]string{
		"":                                     "127.0.0.1:8083 127.0.0.1:8093",
		users:                                  ":8083 127.0.0.1:8093",
		secret:                                 "127.0.0.1:8083 :8093",
		secret + "PEER_TLS_OPTIONAL=true":      "127.0.0.1:8083 :8093",
		users + secret + "CLUSTER_JOIN=a:8093": ":8083 :8093",
		"ACCESS_REQUIRED=false":                ":8083 :8093",
		"CLUSTER_JOIN=localhost:8094":          "127.0.0.1:8083 127.0.0.1:8093",

		"REST_LISTEN=127.0.0.1:1 REST_ADVERTISED=proxy:80": "127.0.0.1:1 127.0.0.1:8093",

		secret + "REST_LISTEN=:1":               "refused: access.users",
		"REST_ADVERTISED=a:8083":                "refused: access.users",
		"MYSQL_LISTEN=:3306 QUERY_ENABLED=true": "refused: access.users",
		users + "PEER_LISTEN=:1":                "refused: cluster.secret",
		users + "PEER_ADVERTISED=a:8093":        "refused: cluster.secret",
		"CLUSTER_JOIN=localhost:8094,a:8093":    "refused: access.users cluster.secret",
	} {
		var environ []string
		for _, variable := range strings.Fields(given) {
			environ = append(environ, "SLUICE_"+variable)
		}
		s := expect.Must(settings.Load(settings.Sources{Environ: environ}))

		got := s.RESTListen + " " + s.PeerListen
		if _, err := checkAccess(s, slog.New(slog.DiscardHandler)); err != nil {
			got = "refused:"
			for _, setting := range []string{"access.users", "cluster.secret"} {
				if strings.Contains(err.Error(), setting+": ") {
					got += " " + setting
				}
			}
			expect.Equal(t, strings.HasSuffix(err.Error(), "access.required: false"), true, given)
		}

		expect.Equal(t, got, want, given)
	}
}

func TestTheEmbeddedBrokerLeavesLoopbackOnlyOnAnOpenNode(t *testing.T) {
	t.Parallel()
	closed := &settings.Settings{AccessRequired: true}
	expect.NoError(t, CheckBrokerListen(closed, "127.0.0.1:9092"))
	expect.NoError(t, CheckBrokerListen(&settings.Settings{}, ":9092"))
	if err := CheckBrokerListen(closed, ":9092"); err == nil {
		t.Error("other machines can reach the broker")
	}
}
