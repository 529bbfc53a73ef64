package bans

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/worker/privacy/scrub"
)

// ColumnBan keeps the values of an erased column out of the records of a topic.
type ColumnBan struct {
	scrub.Column
	// Table is the path of the silver table that the erasure has named.
	Table string `json:"table,omitempty"`
	// Layouts are the last columns of the tables of a database, by scrub.TableName. LayoutsMs has the time of a change that had them.
	Layouts   map[string][]string `json:"layouts,omitempty"`
	LayoutsMs map[string]int64    `json:"layouts_ms,omitempty"`
	// FirstMs has the time that LayoutsMs had at the erasure, for the tables whose column list has changed since.
	FirstMs map[string]int64 `json:"first_ms,omitempty"`
	// Earlier has the column lists that Layouts has replaced, oldest first. A lagging partition compares its records with those.
	Earlier map[string][]columnList `json:"earlier,omitempty"`
	// IDs identify the column in each table, if Sluice's source for PostgreSQL has sent its records.
	IDs map[string]pgcolumn.ID `json:"ids,omitempty"`
	// Source is the logical name of the source that has sent the tables, such as Debezium's topic.prefix. It may be unknown.
	Source string `json:"source,omitempty"`
	// Inherited is set if nobody has erased this column. It is the erased one whose new name this may be.
	Inherited string `json:"inherited,omitempty"`
	// Origin is the source table from which the column was erased, if the one in Tables only resembles that.
	Origin string `json:"origin,omitempty"`
	// Confirmed means that an operator or the database has said that such a column is the erased one.
	Confirmed bool `json:"confirmed,omitempty"`
	// LiftedMs is when an operator has ended the ban, or 0. The object stays, since other connectors must learn of that too.
	LiftedMs int64 `json:"lifted_ms,omitempty"`
	// Existing has the source tables that the lake had at the erasure. They do not inherit the ban.
	Existing Existing `json:"existing,omitempty"`
	// Finished reports whether the erasure has also removed the values that were stored before.
	Finished bool `json:"finished,omitempty"`
	// object is the key under which it is stored.
	object string
}

// columnList has the columns of a source table, and the time of a change that had them.
type columnList struct {
	Names []string `json:"names"`
	Ms    int64    `json:"ms"`
}

const (
	// editingBanVersion is that of a storedBans with a column or a selection. Earlier releases refuse it, and so cannot store the values
	// again.
	editingBanVersion = 2
	columnBanSuffix   = ".column.json"
)

// appliesTo reports whether a ban edits the records of a source table.
func (b *ColumnBan) appliesTo(table string) bool {
	return len(b.Tables) == 0 || slices.Contains(b.Tables, table)
}

// IsHeld reports whether a ban rests on a guess about which nobody has decided yet.
func (b *ColumnBan) IsHeld() bool { return (b.Inherited != "" || b.Origin != "") && !b.Confirmed }

// isErasedBy reports whether another ban, which is no guess, keeps out all that b does.
func (b *ColumnBan) isErasedBy(other *ColumnBan) bool {
	hasTables := len(other.Tables) == 0 || slices.Equal(other.Tables, b.Tables)
	return hasTables && !other.IsHeld() && other.Covers(b.Names[0])
}

// Erases reports whether a ban keeps a whole column of a source table out because an operator has decided so. A ban that the decisions
// lift does not count, even if no partition has stored that yet.
func (b *ColumnBan) Erases(table, column string, d approval.Decisions) bool {
	return b.appliesTo(table) && b.Covers(column) && !b.IsHeld() && !d.Lifts(b.id())
}

// Fate returns whether some bans have "erased" a whole column or keep it "held", or "" if they do neither.
func Fate(bans []*ColumnBan, column string) (fate string) {
	for _, ban := range bans {
		if ban.Covers(column) && !ban.IsHeld() {
			return "erased"
		}
		if ban.Covers(column) {
			fate = "held"
		}
	}
	return fate
}

// id returns the name by which an operator lifts a ban. That is the ID of its erasure, followed by a suffix if the ban is inherited.
func (b *ColumnBan) id() string { return strings.TrimSuffix(path.Base(b.object), columnBanSuffix) }

// covered reports whether one of some bans keeps a column of a source table out.
func covered(bans []*ColumnBan, table, column string) bool {
	return slices.ContainsFunc(bans, func(ban *ColumnBan) bool { return ban.appliesTo(table) && ban.Covers(column) })
}

// touches reports whether some bans keep out a column, or a member of it.
func touches(bans []*ColumnBan, name string) bool {
	return slices.ContainsFunc(bans, func(ban *ColumnBan) bool { return ban.Touches(name, nil) })
}

// Save stores the ban of an erasure for a topic. Partitions that join an Appender afterwards apply it.
func (b *ColumnBan) Save(ctx context.Context, lake objstore.Bucket, topic, name string) error {
	return b.saveAs(ctx, lake, bansFolder(topic)+name+columnBanSuffix)
}

// Finish is like Save for the end of an erasure. It keeps the column lists that partitions have stored in the meantime.
func (b *ColumnBan) Finish(ctx context.Context, lake objstore.Bucket, topic, name string) error {
	stored, err := Load(ctx, lake, topic)
	if err != nil {
		return err
	}

	finished := *b
	for _, ban := range stored.Columns() {
		if ban.object == bansFolder(topic)+name+columnBanSuffix {
			finished.Layouts, finished.LayoutsMs, finished.FirstMs = ban.Layouts, ban.LayoutsMs, ban.FirstMs
			finished.Earlier = ban.Earlier
			finished.IDs = ban.IDs
		}
	}

	finished.Finished = true
	return finished.Save(ctx, lake, topic, name)
}

func (b *ColumnBan) saveAs(ctx context.Context, lake objstore.Bucket, object string) error {
	return lakejson.Bans.Write(ctx, lake, object, storedBans{Version: editingBanVersion, Column: b})
}

// LoadColumns returns the bans of all columns that were erased from a lake, by topic.
func LoadColumns(ctx context.Context, lake objstore.Bucket) (map[string][]*ColumnBan, error) {
	all, _, err := loadColumnBans(ctx, lake)
	return all, err
}

// loadColumnBans also returns the keys of the objects that inheritedMarker names.
func loadColumnBans(ctx context.Context, lake objstore.Bucket) (all map[string][]*ColumnBan, markers map[string]bool, err error) {
	all, markers = map[string][]*ColumnBan{}, map[string]bool{}
	for info, err := range lake.List(ctx, lakeformat.Erased, "") {
		if err != nil {
			return nil, nil, fmt.Errorf("look for erased columns: %w", err)
		}
		if strings.HasSuffix(info.Key, markerSuffix) {
			markers[info.Key] = true
		}
		if !strings.HasSuffix(info.Key, columnBanSuffix) {
			continue
		}

		s, err := lakejson.Find[storedBans](ctx, lakejson.Bans, lake, info.Key)
		switch {
		case err != nil:
			return nil, nil, err
		case s == nil: // it was deleted after the listing
			continue
		case s.Version != editingBanVersion || s.Column == nil:
			return nil, nil, lakejson.Bans.Damaged(info.Key, errNoBan)
		}

		topic := path.Dir(strings.TrimPrefix(info.Key, lakeformat.Erased))
		s.Column.object = info.Key
		if s.Column.LiftedMs == 0 {
			all[topic] = append(all[topic], s.Column)
		}
	}

	return all, markers, nil
}

func (b *Bans) addColumn(ban *ColumnBan) {
	if ban.LiftedMs != 0 {
		b.lifted = append(b.lifted, ban)
		return
	}
	b.columns = append(b.columns, ban)
}

// Columns returns the bans of columns that are in force, oldest first. b may be nil.
func (b *Bans) Columns() []*ColumnBan {
	if b == nil {
		return nil
	}
	return b.columns
}
