package sink

import (
	"fmt"
	"strings"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/class"
)

const kindIgnoredProperties = "properties-ignored"

// noteIgnoredProperties raises a notice while a LakehouseSink has properties of the Iceberg sink, whose tables would look different.
func (s *connector) noteIgnoredProperties(n class.Node) {
	board, key := n.Cluster.Board(s.Name, s.agreed.Version), notice.Key{Kind: kindIgnoredProperties}
	ignored, icebergClass := s.IgnoredIcebergKeys()
	if len(ignored) == 0 {
		board.Clear(key)
		return
	}
	remove := []string{"sluice", "connector", "put", s.Name, "--patch"}
	for _, name := range ignored {
		remove = append(remove, name+"=")
	}
	board.Raise(notice.Notice{Key: key, Standing: true, Repair: notice.Command(remove...),
		Text: fmt.Sprintf("LakehouseSink ignores the properties of the Iceberg sink: %s. To apply them, create a connector of the class %s "+
			"instead. Otherwise, remove them.", strings.Join(ignored, ", "), icebergClass)})
}
