// Package postgres reads PostgreSQL 14 and later: the log by logical replication with pgoutput, and cuts by the snapshots that
// temporary slots export. DESIGN.md has the rules.
package postgres

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/capture"
)

const minVersion = 14

// database implements capture.Database.
type database struct {
	options *capture.Options
	conn    *conn
	// wasEmpty says of each attached partition whether it had no pages when it was first seen.
	wasEmpty  map[attachment]bool
	sightings sightings
	excluded  []capture.Excluded // as of the last call of Tables
	inventory capture.Inventory  // likewise
	// releaseWait is how long a session that is ending may go on holding the slot.
	releaseWait time.Duration
}

// Open is a capture.Opener.
func Open(ctx context.Context, o *capture.Options) (capture.Database, error) {
	c, err := connect(ctx, o, false)
	if err != nil {
		return nil, err
	}
	if c.version < minVersion {
		c.close()
		return nil, &capture.Finding{Text: fmt.Sprintf("the server at %s is PostgreSQL %d, but the source requires %d or later: upgrade the "+
			"server, or read it with Debezium", address(o), c.version, minVersion)}
	}

	return &database{options: o, conn: c, releaseWait: defaultReleaseWait}, nil
}

func (d *database) Close() { d.conn.close() }

func (d *database) Dialect() capture.Dialect {
	return capture.Dialect{
		Connector: "postgresql",
		Fields: []capture.Field{
			{Name: "schema", Type: capture.String},
			{Name: "table", Type: capture.String},
			{Name: "txId", Type: capture.Int64, Optional: true},
			{Name: "lsn", Type: capture.Int64, Optional: true},
			{Name: "xmin", Type: capture.Int64, Optional: true},
			{Name: "origin", Type: capture.String, Optional: true},
			{Name: "origin_lsn", Type: capture.Int64, Optional: true},
		},
	}
}

// tableMembers returns the start of Origin.Members, up to the value of txId.
func tableMembers(id capture.TableID) []byte {
	b := capture.AppendString([]byte(`"schema":`), []byte(id.Schema))
	return append(capture.AppendString(append(b, `,"table":`...), []byte(id.Name)), `,"txId":`...)
}

// noOrigin is the end of Origin.Members for changes that were not replicated from another server.
const noOrigin = `,"xmin":null,"origin":null,"origin_lsn":null`
