package restorepoint

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	silvertable "sluice.io/sluice/worker/silver/table"
)

// This file takes the restore point. Every writer calls Note before its first row, and only one of them can commit a change of the Record.
// So the versions that this one has read contain no changed row, although writers with the former properties may still be adding theirs.

// Note records that a writer is about to use the wanted settings. kept has the settings of the tables that it gives others, by path.
func (s *Status) Note(ctx context.Context, kept map[string]Settings) error {
	isCurrent := s.Settings != nil && maps.Equal(s.Settings, s.Wanted) && len(s.points()) == 0
	if isCurrent || s.isDamaged || (s.Settings == nil && !s.MayBeOnlyCopy()) {
		return nil
	}

	return s.Edit(ctx, func(r *Record) error {
		if err := s.Advance(ctx, r); err != nil {
			return err
		}

		for _, p := range r.points() {
			s.markAffected(r, p, kept)
		}
		return nil
	})
}

func (s *Status) markAffected(r *Record, p *Point, kept map[string]Settings) {
	for path, table := range p.Tables {
		if _, isWaiting := r.Awaits(path); table.IsChanged || (isWaiting && s.layout().HasRawRecords()) { // Its records wait in bronze.
			continue
		}

		used, isKept := kept[path]
		if !isKept {
			used = s.Wanted
		}
		table.IsChanged = s.Affects(path, p.Former, used)
	}
}

// Advance brings a Record to the wanted settings. If they are new, it takes a restore point, unless that of an earlier change is still
// open.
func (s *Status) Advance(ctx context.Context, r *Record) error {
	r.expire(time.Now())
	if r.Settings != nil && len(r.Settings.Differences(s.Wanted)) > 0 {
		present, writers, err := s.survey(ctx, r.Settings, r.Known)
		if err != nil {
			return err
		}
		isForeign, err := s.isForeign(ctx, writers)
		if err != nil {
			return err
		}

		r.endErased(present)
		switch {
		case isForeign:
			r.end("a node of release 0.8 has changed the topic's properties since")
		case r.keepsOpen():
		case s.MayBeOnlyCopy() && (len(present.Tables) > 0 || s.layout().HasManyTables()): // It may begin to feed another topic's tables.
			r.Open = present
		default:
			r.Open = nil
		}
	}

	for _, p := range r.points() {
		if p.Progress != s.Config.ProgressTable(s.Name) {
			p.Ended = MovedRecords
		}
	}

	r.Settings = s.Wanted
	r.Know(s.Config.For(s.Name))
	return nil
}

// MovedRecords is the Point.Ended of a topic whose newer records are no longer in one place.
const MovedRecords = config.BronzeEnabledKey + " or bronze.path has changed since"

func (r *Record) end(reason string) {
	for _, p := range r.points() {
		p.Ended = reason
	}
}

func (r *Record) expire(now time.Time) {
	if r.Open != nil && r.Open.HasExpired(now) && r.Rebuild == nil {
		r.Open = nil
	}
	if r.Rebuilt != nil && r.Rebuilt.HasExpired(now) {
		r.Rebuilt = nil
	}
}

// endErased ends the restore points since which an erasure has reached a table, given the present state.
func (r *Record) endErased(present *Point) {
	for _, p := range r.points() {
		for path, now := range present.Tables {
			if p.IsErased(path, now.ID, now.HistoryDropped) {
				p.Ended = "an erasure has run since, and has deleted the old versions"
			}
		}
	}
}

// keepsOpen reports whether a further change keeps the open restore point.
func (r *Record) keepsOpen() bool {
	if r.Rebuild != nil {
		return true
	}
	return r.HasOpenChange() && r.Open.Ended == "" && (!r.Open.HasMax || r.Open.isRecent(time.Now()))
}

// HasOpenChange reports whether there is an open restore point, and not just one whose change was taken back before it had any effect.
func (r *Record) HasOpenChange() bool {
	return r.Open != nil && (r.Open.HasChangedTables() || len(r.Open.Former.Differences(r.Settings)) > 0)
}

// IsErased reports whether an erasure has reached a table since the restore point, given its present ID and delta.PropHistoryDropped.
func (p *Point) IsErased(path, id, historyDropped string) bool {
	if then := p.Tables[path]; then != nil && then.ID == id {
		return then.HistoryDropped != historyDropped
	}
	return historyDropped != ""
}

// Take returns the present state of the topic as a restore point with some settings.
func (s *Status) Take(ctx context.Context, former Settings) (*Point, error) {
	p, _, err := s.survey(ctx, former, nil)
	return p, err
}

// survey is like Take. It also returns the topics of the tables that already show a wanted property whose fingerprint is not known.
func (s *Status) survey(ctx context.Context, former Settings, known []string) (p *Point, writers []string, err error) {
	p = &Point{Former: former, Progress: s.Config.ProgressTable(s.Name), Tables: map[string]*Table{}, UntilMs: math.MaxInt64}
	p.TakenMs = time.Now().UnixMilli()

	// The offsets are read first, so the versions have all records below them.
	p.Offsets, err = s.PassedOffsets(ctx)
	if err != nil {
		return nil, nil, err
	}
	paths, err := s.layout().Tables(layout.In(ctx, s.Lake))
	if err != nil {
		return nil, nil, err
	}

	own := s.Config.For(s.Name)
	isNew := func(i int) bool { return !slices.Contains(known, fingerprintsOf(own)[i]) }
	err = layout.ReadAll(ctx, s.Lake, paths, func(path string, table *delta.Snapshot) {
		if table == nil || !table.PropertyIs(silvertable.PropAppend) {
			return
		}

		p.add(path, table)
		shown := fingerprintsIn(table)
		for i, wanted := range fingerprintsOf(own.At(path)) {
			if shown[i] == wanted && isNew(i) {
				writers = slices.AppendSeq(append(writers, s.Name), maps.Keys(silver.AppendedOffsets(table)))
			}
		}
	})

	return p, slices.Compact(slices.Sorted(slices.Values(writers))), err
}

// isForeign reports whether release 0.8 has given some tables the wanted properties. writers are their topics. If one of these has recorded
// the change, its writers were merely faster.
func (s *Status) isForeign(ctx context.Context, writers []string) (bool, error) {
	for _, name := range writers {
		if name == s.Name || !s.Config.Reads(name) {
			continue
		}

		topic := s.Topic
		topic.Name = name
		other, err := topic.Read(ctx)
		if err != nil {
			return false, err
		}
		if other.Open != nil && other.Open.Ended == "" && maps.Equal(other.Settings, other.Wanted) {
			return false, nil
		}
	}

	return len(writers) > 0, nil
}

func (p *Point) add(path string, table *delta.Snapshot) {
	p.Tables[path] = &Table{ID: table.Metadata.ID, Version: table.Version, HistoryDropped: rebuildlog.Of(table)[delta.PropHistoryDropped]}

	limit := table.FileRetention()
	p.UntilMs = min(p.UntilMs, p.TakenMs+max(limit.MaxAge, limit.MinAge).Milliseconds())
	p.HasMax = p.HasMax || limit.Max > 0
}

// PassedOffsets returns offsets below which all silver tables of the topic have their records.
func (t Topic) PassedOffsets(ctx context.Context) (map[int32]int64, error) {
	topic, open := t.layout(), layout.In(ctx, t.Lake)
	if !topic.HasRawRecords() {
		return topic.PassedOffsets(open)
	}

	records, err := topic.Progress(open)
	if records == nil {
		return nil, err
	}
	merged, err := topic.MergedOffsets(ctx, records)

	// A task with many tables stores its progress late, and takes it back for a rebuild. But records expire only when they are merged.
	passed := map[int32]int64{}
	maps.Copy(passed, merged)
	for partition, begin := range bronze.Begins(records, t.Name) {
		passed[partition] = max(passed[partition], begin)
	}
	return passed, err
}

// Release 0.8 does not keep the Record, but it stores the transform config and the retention in each table before it applies them. These
// two are the fingerprints of a configuration.
type fingerprints [2]string

// maxKnown limits Record.Known (D9).
const maxKnown = 16

// Know adds the fingerprints of a topic's configuration to Known.
func (r *Record) Know(own *config.Sink) {
	for _, fingerprint := range fingerprintsOf(own) {
		// Those in use move to the end, so that they are forgotten last.
		r.Known = slices.DeleteFunc(r.Known, func(other string) bool { return other == fingerprint })
		r.Known = append(r.Known, fingerprint)
	}
	r.Known = r.Known[max(0, len(r.Known)-maxKnown):]
}

func fingerprintsOf(own *config.Sink) fingerprints {
	return fingerprints{digest(own.TransformConfig()), digest(rebuildlog.RetentionOf(own))}
}

// fingerprintsIn returns those of a table's newest rows. One that the table has not recorded is empty.
func fingerprintsIn(table *delta.Snapshot) (shown fingerprints) {
	if configs, err := admin.TransformConfigsOf(table, smt.TransformConfig{}); err == nil {
		shown[0] = digest(configs.Eras[len(configs.Eras)-1].TransformConfig)
	}
	if retention, isRecorded := rebuildlog.Of(table).Retention(); isRecorded {
		shown[1] = digest(retention)
	}
	return shown
}

// HasHadOtherTransformConfig reports whether a table records another transform config than the present one for some of its rows.
func HasHadOtherTransformConfig(table *delta.Snapshot, present smt.TransformConfig) bool {
	configs, _ := admin.TransformConfigsOf(table, present) // Opening the table reports a damaged property.
	return slices.ContainsFunc(configs.Eras, func(era admin.Era) bool {
		era.Unsure = false
		return digest(era.TransformConfig) != digest(present)
	})
}

func digest(value any) string {
	text, _ := json.Marshal(value) // plain data cannot fail
	return fmt.Sprintf("%.6x", sha256.Sum256(text))
}
