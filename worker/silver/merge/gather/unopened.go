package gather

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// KindSchemasUnopened is the finding, and the notice, that a table has begun to store whole values with a schema and a payload. Release 0.6
// stored the fields of the payload, even if the Iceberg sink's converter expected no schemas.
const KindSchemasUnopened = "schemas-unopened"

// SchemasEnableKey is the property that makes the Iceberg sink's class store the fields of the payload.
const SchemasEnableKey = "value.converter.schemas.enable"

// noteUnopened records it if a row has a schema and a payload, and the stored rows have no schema.
func (g *Gatherer) noteUnopened(c *connectors.Change) {
	config := g.Table.Config.Raw
	expectsNoSchemas := strings.EqualFold(strings.TrimSpace(config[SchemasEnableKey]), "false")
	if !expectsNoSchemas || !strings.Contains(config["connector.class"], "IcebergSink") || g.Table.Snap == nil || c.After.IsZero() {
		return
	}

	isStored := slices.ContainsFunc(g.Table.Snap.Schema().Fields, func(f schema.Field) bool { return isWrapperColumn(f.Name, "schema") })
	if isStored || !hasMember(c, "schema") || !hasMember(c, "payload") {
		return
	}

	text := fmt.Sprintf("From the record %s on, the table stores the fields schema and payload as columns, and its earlier columns stay "+
		"NULL, because %s is false. Release 0.6 ignored that property.", c.Record.EventID(), SchemasEnableKey)
	if _, known := g.State.Findings.Get(KindSchemasUnopened, ""); !known {
		g.State.Findings.Put(mergestate.Finding{Kind: KindSchemasUnopened, Text: text})
		g.StateChanged = true
	}
}

// hasMember reports whether the value of a record has a member, and its row a column that is made of it.
func hasMember(c *connectors.Change, member string) bool {
	hasColumn := slices.ContainsFunc(c.After.Shape.Names, func(name string) bool { return isWrapperColumn(name, member) })
	return hasColumn && bytes.Contains(c.Record.Value, []byte(strconv.Quote(member)))
}

// isWrapperColumn reports whether a column is the member schema or payload, or one that Flatten makes of the schema's type or the payload.
func isWrapperColumn(column, member string) bool {
	rest, ok := strings.CutPrefix(column, member)
	return ok && (rest == "" || member == "payload" || rest[1:] == "type")
}
