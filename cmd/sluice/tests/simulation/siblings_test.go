package simulation

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
)

// This file has a topic without bronze that feeds several tables, and what their rows must be. return_test.go has the steps.

const (
	// actionsTopic is also the name of its sink.
	actionsTopic      = "actions"
	actionsPartitions = 3
	actionsPerSend    = 4
	// laterActions is the number of events for which awaitRows waits before they are sent.
	laterActions = 2 * actionsPerSend
	// lateSibling gets its first event only after the properties have changed.
	lateSibling = "refund"
)

var firstSiblings = []string{"buy", "click", "search"}

func siblingPath(name string) string { return "silver/actions/" + name }

// rowChange is a change of one property, with its effect on rows.
type rowChange struct {
	property, value string
	// drops, unless it is nil, reports whether an event may have no row under the change.
	drops func(id int64) bool
	// column is the one whose values change, if any.
	column string
	// isIn reports whether a row of a rebuilt table has had the change.
	isIn func(table *content, r row) bool
}

func isOldAction(id int64) bool { return id%4 == 1 }

var rowChanges = []rowChange{
	{property: "silver.columns.types", value: "zip:long", column: "zip", isIn: func(_ *content, r row) bool { return r["zip"] == r["id"] }},
	{property: "silver.columns.exclude", value: "phone", column: "phone", isIn: func(_ *content, r row) bool { return r["phone"] == "" }},
	{
		property: "silver.columns.mask",
		value:    "user",
		column:   "user",
		isIn: func(_ *content, r row) bool {
			return r["user"] == fmt.Sprintf("%x", sha256.Sum256([]byte(firstSalt+"user"+r["id"])))
		},
	},
	{
		property: "silver.filter",
		value:    "int(after.id) % 5 != 0",
		drops:    func(id int64) bool { return id%5 == 0 },
		isIn:     func(_ *content, r row) bool { return r.number("id")%5 != 0 },
	},
	{
		property: "silver.partition.by",
		value:    "month(at)",
		isIn:     func(table *content, _ row) bool { return slices.Contains(table.Metadata.PartitionColumns, "at_month") },
	},
	{
		property: "silver.retention.ms",
		value:    "2592000000",
		drops:    isOldAction,
		// Later events that are too old stay until the next expiry.
		isIn: func(_ *content, r row) bool {
			return r.number("id") >= laterActions || !isOldAction(int64(r.number("id")))
		},
	},
}

// siblings sends numbered events to the topic, and checks its tables.
type siblings struct {
	*application
	// lateFrom is the first event that may go to lateSibling, or 0 while none does.
	lateFrom atomic.Int64
	// mayBeLate, unless it is nil, chooses those of the events that may.
	mayBeLate func(id int64) bool
	// changes are all that the sink has had.
	changes []rowChange
}

func (s *siblings) tableOf(id int64) string {
	if from := s.lateFrom.Load(); from > 0 && id >= from && id%7 == 6 && (s.mayBeLate == nil || s.mayBeLate(id)) {
		return lateSibling
	}
	return firstSiblings[id%7%3]
}

// actionValues returns the values that the changes may damage.
func actionValues(id int64) row {
	return row{"zip": fmt.Sprintf("%06d", id), "user": fmt.Sprint("user", id), "phone": fmt.Sprint("phone", id)}
}

func (s *siblings) record(id int64) *kgo.Record {
	at := "1999-12-31T09:26:53Z" // the day before simulated time begins
	if isOldAction(id) {
		at = eventTime(0)
	}

	v := actionValues(id)
	value := fmt.Appendf(nil, `{"id":%d,"kind":%q,"at":%q,"zip":%q,"user":%q,"phone":%q}`, id, s.tableOf(id), at, v["zip"], v["user"],
		v["phone"])
	return &kgo.Record{Topic: actionsTopic, Partition: int32(id % actionsPartitions), Value: value}
}

// sendActions produces events until ctx ends.
func (s *siblings) sendActions(ctx context.Context) {
	for sleep(ctx, sendEvery) == nil {
		var records []*kgo.Record
		for i := range int64(actionsPerSend) {
			records = append(records, s.record(s.sent.Load()+i))
		}

		if err := s.producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
			if ctx.Err() == nil {
				s.fail("the application cannot send its events: %v", err)
			}
			return
		}
		s.sent.Add(actionsPerSend)
	}
}

func propertiesOf(changes []rowChange) map[string]string {
	properties := map[string]string{}
	for _, change := range changes {
		properties[change.property] = change.value
	}
	return properties
}

// configure stores the sink's first configuration with some changes, in a file if the cluster has connectors.dir.
func (s *siblings) configure(changes ...rowChange) {
	s.note("CONFIGURE %v", propertiesOf(changes))
	properties := map[string]string{
		"connector.class":           "LakehouseSink",
		"cdc.format":                "append",
		"bronze.enabled":            "false",
		"topics":                    actionsTopic,
		"format.append.table.field": "kind",
		"silver.path":               siblingPath("${table}"),
		"commit.interval.ms":        "2000",
		"silver.partition.by":       "day(at)",
		"silver.columns.mask.salt":  firstSalt,
	}
	maps.Copy(properties, propertiesOf(changes))

	if s.connectorsDir == "" {
		s.call("PUT", "/connectors/"+actionsTopic+"/config", properties, nil)
		return
	}
	s.applyFile(properties)
}

// applyFile writes the sink's file, and confirms it if the cluster asks for that.
func (s *siblings) applyFile(properties map[string]string) {
	text, err := json.Marshal(map[string]any{"name": actionsTopic, "config": properties})
	s.must(err)

	unfinished := filepath.Join(s.connectorsDir, ".new")
	s.must(os.WriteFile(unfinished, text, 0o600))
	s.must(os.Rename(unfinished, filepath.Join(s.connectorsDir, "sink.json")))

	s.await(func() error {
		var files cluster.FilesStatus
		if err := s.try("GET", "/sluice/v1/connector-files", nil, &files); err != nil {
			return err
		}
		if files.State == cluster.FilesUnconfirmed {
			return errors.Join(errors.New(files.Detail), s.try("POST", "/sluice/v1/connector-files/confirm?version="+files.Version, nil, nil))
		}

		var stored map[string]string
		if err := s.try("GET", "/connectors/"+actionsTopic+"/config", nil, &stored); err != nil {
			return err
		}
		if slices.ContainsFunc(rowChanges, func(c rowChange) bool { return stored[c.property] != properties[c.property] }) {
			return fmt.Errorf("the file is not applied: %+v", files)
		}
		return nil
	})
}

// awaitRows waits until all tables have the events that were sent so far and some later ones, with exactly these changes.
func (s *siblings) awaitRows(changes ...rowChange) {
	count := s.sent.Load() + laterActions
	s.await(func() error {
		for _, name := range append(slices.Clone(firstSiblings), lateSibling) {
			if err := s.checkSibling(name, count, changes); err != nil {
				return fmt.Errorf("%s: %w", siblingPath(name), err)
			}
		}
		return nil
	})
	s.note("the tables have the first %d events with %v", count, propertiesOf(changes))
}

// checkSibling returns an error unless a table has its share of the first count events. It fails the run if one has two rows.
func (s *siblings) checkSibling(name string, count int64, changes []rowChange) error {
	missing := map[int64]bool{}
	for id := range count {
		isDropped := slices.ContainsFunc(changes, func(c rowChange) bool { return c.drops != nil && c.drops(id) })
		if s.tableOf(id) == name && !isDropped {
			missing[id] = true
		}
	}

	if len(missing) == 0 {
		return nil
	}

	table, err := s.readNewest(siblingPath(name))
	if err != nil {
		return err
	}

	seen := map[string]bool{}
	for _, r := range table.rows {
		if seen[r["id"]] {
			s.fatal("version %d of %s has event %s twice", table.Version, siblingPath(name), r["id"])
		}
		seen[r["id"]] = true
		delete(missing, int64(r.number("id")))
	}

	if len(missing) > 0 {
		return fmt.Errorf("version %d lacks the events %v", table.Version, slices.Sorted(maps.Keys(missing)))
	}
	if undo, isUndoing := table.Property(apitypes.UndoProperty); isUndoing {
		return fmt.Errorf("its undo has not ended: %s", undo)
	}
	return checkActions(table, changes)
}

// checkActions returns an error unless all rows have had some changes, and no others.
func checkActions(table *content, changes []rowChange) error {
	partitions := table.Metadata.PartitionColumns
	if propertiesOf(changes)["silver.partition.by"] == "" && !slices.Equal(partitions, []string{"at_day"}) {
		return fmt.Errorf("version %d is partitioned by %v", table.Version, partitions)
	}

	for _, r := range table.rows {
		unchanged := actionValues(int64(r.number("id")))
		for _, change := range changes {
			if !change.isIn(table, r) {
				return fmt.Errorf("version %d has a row without %s: %v", table.Version, change.property, r)
			}
			delete(unchanged, change.column)
		}

		for column, want := range unchanged {
			if r[column] != want {
				return fmt.Errorf("version %d has a row whose %s should be %s: %v", table.Version, column, want, r)
			}
		}
	}

	return nil
}
