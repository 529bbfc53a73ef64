package controlplane

import (
	"context"
	"fmt"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink"
)

// AcceptGaps stores with the tables that an operator does without the records that some of a connector's notices are about, so that they
// are not raised again. It ignores notices of other kinds.
func (cs *Connectors) AcceptGaps(ctx context.Context, connector string, keys []notice.Key) error {
	for _, key := range keys {
		if sink.GapTopic(key) == "" {
			continue
		}
		c, err := cs.Cluster.Connector(connector)
		if err != nil {
			return err
		}

		conn, err := able[class.GapAccepter](cs, c, "accepting gaps")
		if err != nil {
			return unlessCannot(err)
		}
		if err := conn.AcceptGaps(ctx, cs.Node, key); err != nil {
			return fmt.Errorf("store that the gap in %s is accepted: %w", sink.GapTopic(key), err)
		}
	}

	return nil
}
