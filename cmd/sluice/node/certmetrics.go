package node

import (
	"crypto/x509"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/text/textfile"
)

var (
	descExpiry = prometheus.NewDesc("sluice_certificate_expiry_timestamp_seconds", "Expiry of the certificate in the file of a setting.",
		[]string{"setting"}, nil)
	descConnectorExpiry = prometheus.NewDesc("sluice_connector_certificate_expiry_timestamp_seconds",
		"Expiry of the certificate in a connector's own Kafka property.", []string{"connector", "property"}, nil)
)

// certificateMetrics reports when the certificates of the node and of its connectors expire.
type certificateMetrics struct {
	s          *settings.Settings
	connectors func() []cluster.Connector
	secrets    config.Secrets

	mu sync.Mutex
	// Invalid files do not replace the certificates in use, so the last valid times remain, and the alert still fires.
	ofNode    expiries
	ofClients map[connectorClient]expiries
}

// expiries are expiry times by the name of a setting or property.
type expiries = map[string]time.Time

// connectorClient identifies the Kafka properties of a connector that have a prefix such as "consumer.override.".
type connectorClient struct{ connector, prefix string }

func newCertificateMetrics(s *settings.Settings, connectors func() []cluster.Connector, secrets config.Secrets) *certificateMetrics {
	return &certificateMetrics{s: s, connectors: connectors, secrets: secrets, ofNode: nodeExpiries(s)}
}

// Describe implements prometheus.Collector.
func (m *certificateMetrics) Describe(out chan<- *prometheus.Desc) {
	out <- descExpiry
	out <- descConnectorExpiry
}

// Collect implements prometheus.Collector.
func (m *certificateMetrics) Collect(out chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()

	maps.Copy(m.ofNode, nodeExpiries(m.s))
	for setting, end := range m.ofNode {
		out <- prometheus.MustNewConstMetric(descExpiry, prometheus.GaugeValue, float64(end.Unix()), setting)
	}

	previous := m.ofClients
	m.ofClients = map[connectorClient]expiries{}
	for _, c := range m.connectors() {
		for _, prefix := range []string{"consumer.override.", "producer.override.", "admin.override."} {
			client := connectorClient{c.Name, prefix}
			ends, err := m.overrideExpiries(c.Config, prefix)
			if err != nil {
				ends = previous[client]
			}
			m.ofClients[client] = ends
			for property, end := range ends {
				out <- prometheus.MustNewConstMetric(descConnectorExpiry, prometheus.GaugeValue, float64(end.Unix()), c.Name, prefix+property)
			}
		}
	}
}

// overrideExpiries returns the times of the certificates that a connector does not inherit from the node.
func (m *certificateMetrics) overrideExpiries(properties map[string]string, prefix string) (expiries, error) {
	own := map[string]string{}
	for key, value := range properties {
		if !strings.HasPrefix(key, prefix+"ssl.") {
			continue
		}
		resolved, err := m.secrets.Resolve(value)
		if err != nil {
			return nil, err
		}
		own[strings.TrimPrefix(key, prefix)] = resolved
	}

	if len(own) == 0 {
		return nil, nil
	}
	ends, err := kafka.Expiries(kafka.Properties(m.s.Kafka).With(own))
	maps.DeleteFunc(ends, func(property string, _ time.Time) bool { return own[property] == "" })
	return ends, err
}

// nodeExpiries returns the times for those settings whose files are valid.
func nodeExpiries(s *settings.Settings) expiries {
	out := expiries{}
	if pair, err := textfile.KeyPair(s.RESTTLS.Cert, s.RESTTLS.Key); err == nil {
		out["rest.tls.cert"] = pair.Leaf.NotAfter
	}

	bundle, _ := os.ReadFile(s.RESTTLS.ClientCA) // an unreadable file contains no certificates
	if authorities := textfile.Certificates(bundle); len(authorities) > 0 {
		last := slices.MaxFunc(authorities, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		out["rest.tls.client.ca"] = last.NotAfter
	}
	if cert, authority, err := s.PeerTLS.Expiry(); err == nil {
		out["peer.tls.cert"] = cert
		out["peer.tls.ca"] = authority
	}

	if ends, err := kafka.Expiries(s.Kafka); err == nil {
		for property, end := range ends {
			out["kafka."+property] = end
		}
	}
	return out
}
