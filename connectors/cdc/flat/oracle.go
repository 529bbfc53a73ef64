package flat

import (
	"strings"

	"sluice.io/sluice/connectors"
)

// rowID is a column that only Confluent's Oracle CDC source has.
const rowID = "row_id"

// oracleCDC are the columns that this connector adds to a row, and what they mean.
var oracleCDC = map[string]string{
	"op_type":    "op",
	"table":      "source.table",
	"scn":        "source.scn",
	"op_ts":      "source.ts_ms",
	"current_ts": "capture_ms",
	rowID:        rowID,
	"username":   "username",
}

// ofOracleCDC reports whether rows of a shape come from that connector. GoldenGate's have op_type and table as well, and pos.
func ofOracleCDC(s *connectors.Shape) bool {
	return s.Index("op_type") >= 0 && s.Index("scn") >= 0 && s.Index(rowID) >= 0 && s.Index("pos") < 0
}

// oracleOps are its words for operations.
var oracleOps = map[string]string{"R": "r", "I": "c", "U": "u", "D": "d", "T": "t"}

// fromOracleCDC brings its metadata into the form that Debezium's have. The table is one text, such as ORCLPDB1.HR.EMPLOYEES.
func fromOracleCDC(meta *metadata) {
	if meta.index(rowID) < 0 {
		return
	}
	if op := oracleOps[meta.get("op").Str]; op != "" {
		meta.set("op", connectors.Text(op))
	}
	if meta.get("op").Str == "r" {
		meta.set("source.snapshot", connectors.Text("true"))
	}

	meta.set("source.connector", connectors.Text("oracle"))
	parts := strings.Split(meta.get("source.table").Str, ".")
	for i, name := range [...]string{"source.table", "source.schema", "source.db"} {
		if at := len(parts) - 1 - i; at >= 0 && parts[at] != "" {
			meta.set(name, connectors.Text(parts[at]))
		}
	}
}
