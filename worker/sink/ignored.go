package sink

import (
	"fmt"
	"strings"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
)

const kindIgnoredProperties = "properties-ignored"

// noteIgnoredProperties raises a notice for each stored property that cannot be applied, and one for all properties of the Iceberg sink.
func (s *connector) noteIgnoredProperties(n class.Node) {
	var notices []notice.Notice
	for _, p := range s.IgnoredProperties() {
		text := fmt.Sprintf("%s is ignored, as in earlier releases: %s. Correct the configuration, or remove the property.", p.Key, p.Reason)
		notices = append(notices, s.ignoredNotice(p.Key, text, p.Key))
	}

	if keys, icebergClass := s.IgnoredIcebergKeys(); len(keys) > 0 {
		text := fmt.Sprintf("LakehouseSink ignores the properties of the Iceberg sink: %s. To apply them, create a connector of the class %s "+
			"instead, and otherwise remove them.", strings.Join(keys, ", "), icebergClass)
		notices = append(notices, s.ignoredNotice("", text, keys...))
	}

	notice.Sync(n.Cluster.Reporter(s.Name, s.agreed.Version), notice.OfKinds(kindIgnoredProperties), notices...)
}

// ignoredNotice returns a notice whose repair removes some properties.
func (s *connector) ignoredNotice(subject, text string, keys ...string) notice.Notice {
	remove := []string{"sluice", "connector", "put", s.Name, "--patch"}
	for _, key := range keys {
		remove = append(remove, key+"=")
	}

	return notice.Notice{
		Kind:    kindIgnoredProperties,
		Subject: subject,
		Text:    text,
		Repair:  notice.Command(remove...),
	}
}
