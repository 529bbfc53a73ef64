package node

import (
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

const kindUnknownProvider = "secret-provider-unknown"

// noteUnknownReferences raises a notice for each reference to an unknown provider, which an earlier release has accepted as plain text.
func (n *Node) noteUnknownReferences(c cluster.Connector) {
	var open []notice.Notice
	for _, u := range config.UnknownReferences(c.Named().Config, n.connectors.Defaults) {
		open = append(open, notice.Notice{
			Kind:           kindUnknownProvider,
			Subject:        u.Key,
			EndsWithConfig: true,
			Text: fmt.Sprintf("%s refers to ${%s:…}, but Sluice has no such provider, so it uses the text of the reference and not the secret. "+
				"The connector keeps running.", u.Key, u.Provider),
			Repair: notice.Advise("", u.WayOut(), "with your own value:", notice.Command("sluice", "connector", "put", c.Name, "--patch", u.Key+
				"=VALUE")),
		})
	}

	notice.Sync(n.coord.Reporter(c.Name, c.Version), notice.OfKinds(kindUnknownProvider), open...)
}
