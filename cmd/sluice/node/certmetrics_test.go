package node

import (
	"crypto/x509"
	"maps"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestExpiryMetricsFollowTheCertificatesInUse renews a certificate. The times change only once the key has arrived as well.
func TestExpiryMetricsFollowTheCertificatesInUse(t *testing.T) {
	t.Parallel()
	authority := proc.NewAuthority(t, "valid for 24 hours")
	ca, cert, key := authority.Issue(t, "old", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(2 * time.Hour) })
	_, newCert, newKey := authority.Issue(t, "new", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(9 * time.Hour) })
	s := &settings.Settings{
		RESTTLS: settings.RESTTLS{Cert: cert, Key: key, ClientCA: ca},
		PeerTLS: peer.TLSFiles{CA: ca, Cert: cert, Key: key},
		Kafka:   map[string]string{"ssl.truststore.location": ca, "ssl.certificate.location": cert, "ssl.key.location": key},
	}

	connectors := []cluster.Connector{{Name: "inherits"}, {
		Name: "shop",
		Config: map[string]string{
			"consumer.override.ssl.certificate.location": "${env:CERT}",
			"consumer.override.ssl.key.location":         key,
		},
	}}

	secrets := config.Secrets{Lookup: func(string) (string, bool) { return cert, true }}
	registry := prometheus.NewRegistry()
	registry.MustRegister(newCertificateMetrics(s, func() []cluster.Connector { return connectors }, secrets))
	expect := func(hours float64) {
		t.Helper()
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}

		got := map[string]float64{}
		for _, family := range families {
			for _, m := range family.GetMetric() {
				var labels []string
				for _, l := range m.GetLabel() {
					labels = append(labels, l.GetValue())
				}
				got[strings.Join(labels, " ")] = math.Round(time.Until(time.Unix(int64(m.GetGauge().GetValue()), 0)).Hours())
			}
		}

		want := map[string]float64{
			"rest.tls.client.ca":                              24,
			"peer.tls.ca":                                     24,
			"kafka.ssl.truststore.location":                   24,
			"rest.tls.cert":                                   hours,
			"peer.tls.cert":                                   hours,
			"kafka.ssl.certificate.location":                  hours,
			"shop consumer.override.ssl.certificate.location": hours,
		}
		if !maps.Equal(got, want) {
			t.Errorf("hours left: %v, want %v", got, want)
		}
	}

	expect(2)
	proc.Replace(t, cert, newCert)
	expect(2)
	proc.Replace(t, key, newKey)
	expect(9)
}
