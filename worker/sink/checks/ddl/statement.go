package ddl

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
)

// statement is a record of the schema topic.
type statement struct {
	DDL          string        `json:"ddl"`
	Database     string        `json:"databaseName"`
	TableChanges []tableChange `json:"tableChanges"`

	at        point
	connector string
	prefix    string
	// isOfSnapshot is not set for all statements of a blocking snapshot.
	isOfSnapshot bool
}

// tableChange has the definition of a table after a statement.
type tableChange struct {
	Type  string     `json:"type"`
	ID    string     `json:"id"`
	Table Definition `json:"table"`
}

// Definition has the columns and the primary key of a table.
type Definition struct {
	Columns []Column `json:"columns"`
	Key     []string `json:"primaryKeyColumnNames"`
}

// Column is a column as Debezium describes it. TypeName is spelled as in the statement, so INT and INTEGER both occur.
type Column struct {
	Name     string  `json:"name"`
	TypeName string  `json:"typeName"`
	JDBCType int     `json:"jdbcType"`
	Length   int64   `json:"length"`
	Scale    int     `json:"scale"`
	Optional bool    `json:"optional"`
	Default  *string `json:"defaultValueExpression"`
}

// point is a place in the database's log.
type point struct {
	position string
	lineage  connectors.Lineage
	us       int64
}

// clockError is how far the time of an event may be from its place in the log. A statement has the time at which it began, and the rows of
// a snapshot may have the database's local time.
const clockError = 24 * time.Hour

// before reports whether p precedes q. Positions start again after a failover, so times decide where they can, or must.
func (p point) before(q point) bool {
	areFarApart := max(p.us-q.us, q.us-p.us) > clockError.Microseconds()
	areInOtherLogs := p.lineage != q.lineage && p.lineage != "" && q.lineage != ""
	if areFarApart || areInOtherLogs || p.position == "" || q.position == "" {
		return p.us < q.us
	}

	// The last byte only orders the events at one position. A snapshot that directly follows a statement has that statement's position.
	return p.position[:len(p.position)-1] < q.position[:len(q.position)-1]
}

var comments = regexp.MustCompile(`(?s:/\*.*?\*/)|(?m:^\s*(--|#).*$)`)

// parseStatement reads the JSON value of a schema change, which may be wrapped with its schema.
func parseStatement(c *connectors.Change, value []byte) (statement, error) {
	var envelope struct {
		statement
		Payload *statement `json:"payload"`
	}
	if err := json.Unmarshal(bytes.TrimPrefix(value, []byte("\uFEFF")), &envelope); err != nil {
		return statement{}, err
	}

	s := envelope.statement
	if envelope.Payload != nil {
		s = *envelope.Payload
	}

	s.DDL = strings.TrimSpace(comments.ReplaceAllString(s.DDL, " "))
	s.at = point{position: strings.Clone(string(c.Position)), lineage: c.Lineage, us: c.SourceTsNs / 1000}
	s.connector = strings.Clone(c.Source.Connector)
	s.prefix = strings.Clone(c.Source.Name)
	s.isOfSnapshot = c.Snapshot.InitialSnapshot()
	return s, nil
}

const (
	identifierPattern = "(?:`[^`]+`|\"[^\"]+\"|[\\pL\\d_$]+)"
	namePattern       = "(" + identifierPattern + `(?:\.` + identifierPattern + ")*)"
)

var (
	identifiers     = regexp.MustCompile(identifierPattern)
	names           = regexp.MustCompile(namePattern)
	renameTable     = regexp.MustCompile(`(?i)^RENAME\s`)
	renameClause    = regexp.MustCompile(`(?i)` + namePattern + `\s+TO\s+` + namePattern)
	alterAndRename  = regexp.MustCompile(`(?is)^ALTER\s+(?:\w+\s+)*?TABLE\s+(?:IF\s+EXISTS\s+)?` + namePattern + `.*\bRENAME\b`)
	dropDatabase    = regexp.MustCompile(`(?i)^DROP\s+(DATABASE|SCHEMA)\b`)
	createOrReplace = regexp.MustCompile(`(?i)^CREATE\s+OR\s+REPLACE\b`)
)

// tablesOf returns the table of a change, and its name before the statement. Both are equal unless it was renamed.
func (s statement) tablesOf(change tableChange) (now, former connectors.Source) {
	now = connectors.Source{Connector: s.connector, Name: s.prefix}
	ids := names.FindAllString(change.ID, 2)
	if len(ids) == 2 {
		return resolve(ids[1], now), resolve(ids[0], now)
	}
	now = resolve(change.ID, now)

	// Debezium's manual promises both names in the id, but its connector for MariaDB sends only the new one.
	isThisTable := func(name string) bool { return strings.EqualFold(nameOf(resolve(name, now)), nameOf(now)) }
	if match := alterAndRename.FindStringSubmatch(s.DDL); match != nil && !isThisTable(match[1]) {
		return now, resolve(match[1], now)
	}

	if renameTable.MatchString(s.DDL) {
		for _, match := range renameClause.FindAllStringSubmatch(s.DDL, -1) {
			if isThisTable(match[2]) {
				return now, resolve(match[1], now)
			}
		}
	}

	return now, now
}

// resolve returns the table with a name. The parts that the name omits are those of a neighbor.
func resolve(name string, neighbor connectors.Source) connectors.Source {
	table := neighbor
	parts := identifiers.FindAllString(name, 3)
	fields := []*string{&table.DB, &table.Table}
	if len(parts) == 3 || table.Schema != "" {
		fields = []*string{&table.DB, &table.Schema, &table.Table}
	}

	for i, field := range fields[len(fields)-len(parts):] {
		*field = strings.Trim(parts[i], "`\"")
	}
	return table
}

func nameOf(table connectors.Source) string {
	if table.Schema == "" {
		return table.DB + "." + table.Table
	}
	return table.DB + "." + table.Schema + "." + table.Table
}
