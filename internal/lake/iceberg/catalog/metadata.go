package catalog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
	"uuid"
)

// document is a JSON object, such as the metadata of an Iceberg table. Unlike a struct, it keeps the members that other engines have added.
// Its methods return zero values for members that are missing or have another type.
type document map[string]any

// decode converts any value to a document. Numbers keep their digits, which a float would lose for snapshot IDs.
func decode(v any) document {
	text, _ := json.Marshal(v) // The callers pass only texts, numbers, lists and objects.
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	d := document{}
	_ = decoder.Decode(&d)
	return d
}

func (d document) encode() []byte {
	text, _ := json.Marshal(d)
	return text
}

func asDocument(v any) document {
	d, _ := v.(object)
	return d
}

func (d document) text(name string) string {
	s, _ := d[name].(string)
	return s
}

func (d document) number(name string) int64 {
	text, _ := d[name].(json.Number)
	n, _ := text.Int64()
	return n
}

func (d document) setNumber(name string, n int64) { d[name] = json.Number(fmt.Sprint(n)) }

// member returns an object, which it adds if it is missing.
func (d document) member(name string) document {
	if asDocument(d[name]) == nil {
		d[name] = object{}
	}
	return asDocument(d[name])
}

func (d document) values(name string) []any {
	values, _ := d[name].([]any)
	return values
}

func (d document) list(name string) (list []document) {
	for _, v := range d.values(name) {
		list = append(list, asDocument(v))
	}
	return list
}

func (d document) add(list string, v any) { d[list] = append(d.values(list), v) }

// remove removes the objects of a list in which a member has one of some values.
func (d document) remove(list, member string, values []any) {
	if d[list] != nil {
		d[list] = slices.DeleteFunc(d.values(list), func(v any) bool { return slices.Contains(values, asDocument(v)[member]) })
	}
}

// newMetadata returns the metadata of a table without partitions or snapshots.
func newMetadata(t NewTable) document {
	d := decode(object{
		"table-uuid":            uuid.New().String(),
		"location":              t.Location,
		"last-sequence-number":  0,
		"last-updated-ms":       time.Now().UnixMilli(),
		"last-column-id":        t.LastColumnID,
		"current-schema-id":     0,
		"schemas":               []any{t.Schema},
		"default-spec-id":       0,
		"partition-specs":       []object{{"spec-id": 0, "fields": []any{}}},
		"last-partition-id":     999,
		"default-sort-order-id": 0,
		"sort-orders":           []object{{"order-id": 0, "fields": []any{}}},
		"properties":            t.Properties,
		"refs":                  object{},
		"snapshots":             []any{},
		"snapshot-log":          []any{},
		"metadata-log":          []any{},
	})

	d.setVersion(int64(t.formatVersion()))
	return d
}

// setVersion sets the format version. From version 3 on, a table counts the IDs of its rows.
func (d document) setVersion(version int64) {
	d.setNumber("format-version", version)
	if version >= 3 && d["next-row-id"] == nil {
		d.setNumber("next-row-id", 0)
	}
}

// ApplyUpdates returns the metadata of a table after the updates that Sluice sends to catalogs.
func ApplyUpdates(metadata json.RawMessage, updates []map[string]any) (json.RawMessage, error) {
	m := decode(metadata)
	_, err := m.apply(updates, "")
	return m.encode(), err
}

// apply changes the metadata that was read from a file. It returns the earlier files that the metadata no longer lists.
func (d document) apply(updates []object, file string) (obsolete []string, err error) {
	if file != "" && d.text("location") != "" {
		d.add("metadata-log", object{"timestamp-ms": d["last-updated-ms"], "metadata-file": file})
	}

	updated := max(d.number("last-updated-ms"), time.Now().UnixMilli())
	for _, update := range updates {
		u := decode(update)
		if err := d.applyOne(u); err != nil {
			return nil, err
		}
		updated = max(updated, asDocument(u["snapshot"]).number("timestamp-ms"))
	}

	d["last-updated-ms"] = updated
	for log := d.values("metadata-log"); len(log) > KeptMetadataFiles; log = log[1:] {
		obsolete = append(obsolete, asDocument(log[0]).text("metadata-file"))
		d["metadata-log"] = log[1:]
	}
	return obsolete, nil
}

// lastAdded stands for the ID of the schema, partition spec or sort order that the same commit has added.
const lastAdded = -1

func (d document) applyOne(u document) error {
	choose := func(current, list, id string) {
		d[current] = u[id]
		if all := d.list(list); u.number(id) == lastAdded && len(all) > 0 {
			d[current] = all[len(all)-1][id]
		}
	}

	switch action := u.text("action"); action {
	case "upgrade-format-version":
		d.setVersion(u.number("format-version"))
	case "set-location":
		d["location"] = u["location"]
	case "set-properties":
		maps.Copy(d.member("properties"), u.member("updates"))
	case "remove-properties":
		maps.DeleteFunc(d.member("properties"), func(name string, _ any) bool { return slices.Contains(u.values("removals"), any(name)) })
	case "add-schema":
		d.add("schemas", u["schema"])
		d["last-column-id"] = u["last-column-id"]
	case "set-current-schema":
		choose("current-schema-id", "schemas", "schema-id")
	case "add-spec":
		d.add("partition-specs", u["spec"])
		for _, f := range u.member("spec").list("fields") {
			if f.number("field-id") > d.number("last-partition-id") {
				d["last-partition-id"] = f["field-id"]
			}
		}
	case "set-default-spec":
		choose("default-spec-id", "partition-specs", "spec-id")
	case "remove-partition-specs":
		d.remove("partition-specs", "spec-id", u.values("spec-ids"))
	case "add-sort-order":
		d.add("sort-orders", u["sort-order"])
	case "set-default-sort-order":
		d["default-sort-order-id"] = u["sort-order-id"]
		if all := d.list("sort-orders"); u.number("sort-order-id") == lastAdded && len(all) > 0 {
			d["default-sort-order-id"] = all[len(all)-1]["order-id"]
		}
	case "add-snapshot":
		s := u.member("snapshot")
		d.add("snapshots", u["snapshot"])
		d.add("snapshot-log", object{"snapshot-id": s["snapshot-id"], "timestamp-ms": s["timestamp-ms"]})
		d["last-sequence-number"] = s["sequence-number"]
		if s["first-row-id"] != nil {
			d.setNumber("next-row-id", s.number("first-row-id")+s.number("added-rows"))
		}
	case "set-snapshot-ref":
		d["current-snapshot-id"] = u["snapshot-id"]
		d.member("refs").member("main")["snapshot-id"] = u["snapshot-id"]
		d.member("refs").member("main")["type"] = "branch"
	case "remove-snapshots":
		d.removeSnapshots(u.values("snapshot-ids"))
	default:
		return fmt.Errorf("the update %q is not supported", action)
	}

	return nil
}

// removeSnapshots removes snapshots, and all that refers to them.
func (d document) removeSnapshots(ids []any) {
	for _, list := range []string{"snapshots", "statistics", "partition-statistics"} {
		d.remove(list, "snapshot-id", ids)
	}
	// The log must have no gaps, or time travel would return a snapshot for a time at which it was no longer current.
	for i, entry := range slices.Backward(d.list("snapshot-log")) {
		if slices.Contains(ids, entry["snapshot-id"]) {
			d["snapshot-log"] = d.values("snapshot-log")[i+1:]
			break
		}
	}

	maps.DeleteFunc(d.member("refs"), func(_ string, ref any) bool { return slices.Contains(ids, asDocument(ref)["snapshot-id"]) })
	if slices.Contains(ids, d["current-snapshot-id"]) {
		delete(d, "current-snapshot-id")
	}
}
