package sourceclass

import (
	"context"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
)

// Tables returns the tables of the database that the connector's lists select. It changes nothing.
func (c *connector) Tables(ctx context.Context) ([]capture.Entry, error) {
	db, err := c.open(ctx, c.Options)
	if err != nil {
		return nil, cluster.Errorf(cluster.ErrInvalid, "%s", c.Scrub(err.Error()))
	}
	defer db.Close()

	entries, err := db.Tables(ctx)
	if err != nil {
		return nil, cluster.Errorf(cluster.ErrInvalid, "the tables cannot be listed: %s", c.Scrub(err.Error()))
	}
	for _, e := range entries {
		if p := e.Problem; p != nil {
			p.Text, p.Repair = c.Scrub(p.Text), c.Scrub(p.Repair)
		}
	}

	return entries, nil
}
