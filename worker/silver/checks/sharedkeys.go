package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// subjectSharedKeys is the subject of the kindCollide finding that a rebuild has merged rows, since they have the same new key. That may
// be intended, so the rebuild is not refused. The Values of the finding are the columns of the earlier key.
const subjectSharedKeys = "silver.keys"

// maxComparedKeys limits the memory for finding equal keys (D9). In a larger table, only a part of the possible keys is compared.
const maxComparedKeys = 4 << 20

// InheritKeys starts a rebuild with the finding that silver.keys does not tell the rows of the old table apart, if that is so.
func InheritKeys(ctx context.Context, t *known.Table, old *delta.Snapshot, findings mergestate.Findings) error {
	keys := t.Config.SilverKeys
	text, _ := old.Property(table.PropKeys)
	former, err := table.DecodeKeys(text)
	if err != nil || len(keys) == 0 || t.Config.Appends() { // there, equal keys are what silver.keys is for
		return err
	}
	if t.Config.Upserts() && len(former) == 0 {
		return nil // the rows were appended until now, and merging them is the purpose of the new ID columns
	}
	f, found := findings.Get(kindCollide, subjectSharedKeys)

	if !slices.EqualFunc(keys, former, strings.EqualFold) {
		if len(former) > 0 && !slices.ContainsFunc(former, func(name string) bool { return spelling.Index(keys, name) < 0 }) {
			return nil // the new key has all columns of the old one
		}
		if found && slices.EqualFunc(keys, f.Values, strings.EqualFold) {
			return nil // back to the earlier key: rows that repeat it are leftovers of updates under the colliding one
		}
		if !found {
			f = mergestate.Finding{Kind: kindCollide, Subject: subjectSharedKeys, Values: former}
		}

		merged, compared, err := countSharedKeys(ctx, old, keys)
		if err != nil {
			return err
		}
		if _, isDoubled := findings.Get(kindDoubled, ""); isDoubled { // merging the two copies of each row is the purpose of the key
			merged -= compared / 2
		}

		found = merged > 0
		f.Text = fmt.Sprintf("The key (%s) is not unique: the rebuild merged at least %d rows into others with the same key. Bronze still "+
			"contains them.", strings.Join(keys, ", "), merged)
	}

	if found {
		t.State.Findings.Put(f)
		t.Unsaved = true
	}
	return nil
}

// countSharedKeys returns how many current rows of a table have the same values in some columns as an earlier row, and how many
// it has compared.
func countSharedKeys(ctx context.Context, s *delta.Snapshot, keys []string) (shared, compared int, err error) {
	o := rows.Options{Reuse: true}
	fields := s.Schema().Fields
	for _, name := range keys {
		i := slices.IndexFunc(fields, func(f schema.Field) bool { return strings.EqualFold(columnar.SourceName(&f), name) })
		if i < 0 {
			return 0, 0, nil
		}
		o.Columns = append(o.Columns, fields[i].Name)
	}

	for _, name := range []string{lakeformat.ColSource, lakeformat.ColDeleted, lakeformat.ColEndSequence} {
		if s.Schema().Index(name) >= 0 {
			o.Columns = append(o.Columns, name)
		}
	}

	read, err := o.Schema(s)
	if err != nil {
		return 0, 0, err
	}

	total, _ := s.NumRecords()
	parts := uint32(total/maxComparedKeys + 1)
	var hashes []uint64

	var key []byte
	for b, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return 0, 0, err
		}

		for i := range int(b.Record.NumRows()) {
			key = key[:0]
			counts := true
			for col, name := range o.Columns {
				v := columnar.ValueAt(b.Record.Column(col), read.Fields[col].Type, i)
				switch name {
				case lakeformat.ColDeleted:
					counts = counts && v.Int == 0
				case lakeformat.ColEndSequence:
					counts = counts && v.Str == ""
				default:
					key = fold.AppendCanonical(key, &v)
				}
			}

			if h := fold.Sum(key); counts && h.Hi%parts == 0 {
				hashes = append(hashes, h.Lo)
			}
		}
	}

	slices.Sort(hashes)
	return len(hashes) - len(slices.Compact(hashes)), len(hashes), nil
}

// restoreKeys returns the command that rebuilds the table with the key that it had before a finding.
func (wt *Watcher) restoreKeys(f mergestate.Finding) string {
	return wt.rebuild() + " " + notice.Command(wt.table.Config.Settings("silver.keys", strings.Join(f.Values, ","))...)
}
