package node

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/api"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/tabletask"
)

// serveWhy explains what happened to rows in the node's lake, by the rules for access or, without them, only from this
// machine.
func (n *Node) serveWhy() {
	n.api.Explain(api.Explainer{
		May: anonymousAccess(n.o.Settings),
		Why: func(ctx context.Context, table string, key map[string]string, at string) (any, error) {
			if n.o.Settings.Queries == "false" {
				return nil, cluster.Errorf(cluster.ErrInvalid, "%w", errQueriesOff)
			}
			return n.why(ctx, n.o.Settings.LakeURL, table, silver.Question{Key: key, At: at})
		},
	})
}

// why returns what happened to a row, by the configuration of the connector that writes its table.
func (n *Node) why(ctx context.Context, lake, table string, q silver.Question) (*silver.Story, error) {
	b, err := n.lakes.get(ctx, lake)
	if err != nil {
		return nil, err
	}

	t, err := delta.Open(ctx, b, table)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, cluster.Errorf(cluster.ErrNotFound,
			"there is no table %s in the lake of this node; GET /sluice/v1/tables lists them", table)
	}
	if err != nil {
		return nil, err
	}

	name, merged, err := silver.MergedVersions(t.Cached())
	if err != nil {
		return nil, cluster.Errorf(cluster.ErrInvalid, "%s: %w: only silver tables record which events produced a row", table, err)
	}
	if err := controlplane.NotReadModel(ctx, b, table, name); err != nil {
		return nil, cluster.Errorf(cluster.ErrInvalid, "%s: %w", table, err)
	}

	for bronze := range merged {
		q.SilverOnly = q.SilverOnly || !api.MayRead(ctx, bronze)
	}

	o := sinktask.WhyOptions{Lake: b, Table: table, Formats: n.formats}
	var topics []string
	writer := n.connectors.WriterOf(ctx, t.Cached())
	if writer != nil { // the progress keeps the name of the first connector
		name = writer.Connector
		topics = writer.Topics()
	}

	c, err := n.coord.Connector(name)
	switch {
	case (writer == nil || errors.Is(err, cluster.ErrNotFound)) && q.SilverOnly:
		return nil, cluster.Errorf(cluster.ErrInvalid, "%s is no longer written by the connector %s, so its masks and filters "+
			"are not known: ask a user who has permission to read its bronze tables", table, name)
	case errors.Is(err, cluster.ErrNotFound):
		o.Config, err = controlplane.PlainConfig(name, lake, t.Cached())
		if err != nil {
			return nil, err
		}
		o.Anywhere = true
	case err != nil:
		return nil, err
	default:
		o.Config, err = config.Parse(c.Merging(topics).Named().Config, n.connectors.Defaults.ForTasks())
		if err != nil {
			return nil, fmt.Errorf("read the configuration of %s: %w", name, err)
		}
	}

	story, err := tabletask.Why(ctx, o, q)
	if errors.Is(err, silver.ErrQuestion) {
		return nil, cluster.Errorf(cluster.ErrInvalid, "%w", err)
	}
	return story, err
}
