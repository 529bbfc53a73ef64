package postgres

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

var _ capture.InputLister = (*database)(nil)

// Inputs implements capture.InputLister. Only PostgreSQL 18 and later can publish generated columns.
func (d *database) Inputs(ctx context.Context, ids []capture.TableID) (map[capture.TableID]map[string][]string, error) {
	type dependency struct{ Schema, Name, Generated, Input string }
	found, err := query[dependency](ctx, d.conn, `SELECT n.nspname AS schema, c.relname AS name, g.attname AS generated, i.attname AS input
		FROM pg_attrdef e JOIN pg_attribute g ON g.attrelid = e.adrelid AND g.attnum = e.adnum AND g.attgenerated = 's'
		JOIN pg_depend p ON p.classid = 'pg_attrdef'::regclass AND p.objid = e.oid AND p.refclassid = 'pg_class'::regclass
			AND p.refobjid = e.adrelid AND p.refobjsubid <> e.adnum
		JOIN pg_attribute i ON i.attrelid = e.adrelid AND i.attnum = p.refobjsubid
		JOIN pg_class c ON c.oid = e.adrelid JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE current_setting('server_version_num')::int >= 180000 ORDER BY i.attnum`)
	if err != nil {
		return nil, err
	}

	inputs := map[capture.TableID]map[string][]string{}
	for _, f := range found {
		id := capture.TableID{Schema: f.Schema, Name: f.Name}
		if !slices.Contains(ids, id) {
			continue
		}
		if inputs[id] == nil {
			inputs[id] = map[string][]string{}
		}
		inputs[id][f.Generated] = append(inputs[id][f.Generated], f.Input)
	}

	if len(inputs) == 0 {
		return nil, nil
	}

	p, err := loadPublication(ctx, d.conn, d.options)
	if err != nil {
		return nil, err
	}
	if !p.Generated {
		return nil, nil
	}
	return inputs, nil
}
