package gold

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sys/spill"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/tableio"
)

var (
	// ErrQuery means that the query does not fit the columns or the values of its tables. A new version of them may repair it.
	ErrQuery = errors.New("gold.query can't be computed")
	// ErrWaiting means that a source does not exist yet, or is being created again.
	ErrWaiting = errors.New(phrase.WaitingForTable)
	// ErrAhead means that the table reflects later versions than the state that it would read, because it read the newest versions before.
	// It is no fault: the table continues when a later state is written.
	ErrAhead = errors.New("the gold table is ahead of the newest state of its sources")
	// ErrRows means that the table would exceed its limit of rows.
	ErrRows = errors.New("too many rows for a gold table")
	// ErrForeign means that the path has a table of somebody else.
	ErrForeign = errors.New("it is not a gold table, and the connector would replace its rows and columns")
)

// Properties of gold tables.
const (
	propQuery   = lakeformat.PropGoldQuery   // the query that the rows were computed by
	propSources = lakeformat.PropGoldSources // a JSON object of origin, by path
	propWriter  = lakeformat.PropGoldConnector
	propPath    = lakeformat.PropGoldPath // path of the table in its lake
	propStar    = lakeformat.PropGoldStar // a JSON object: the columns that * stands for, by path
)

// AppID returns the name of the txn with the version of a source that a gold table reflects.
func AppID(connector, source string) string { return lakeformat.TxnProgress + connector + "/" + source }

// clockID returns the name of the txn with the value of now() that a gold table reflects, in seconds. No source has such a path.
func clockID(connector string) string { return AppID(connector, "/clock") }

// Options configure a Maintainer.
type Options struct {
	// Connector names the writer in the table's txn.
	Connector string
	Lake      objstore.Bucket
	// Path is the table's place in the lake.
	Path string
	// Query is the SELECT. sql.CheckKept must accept it.
	Query string
	// Dialect is that of Query. If it is empty the table keeps its dialect, and a new one gets NewDialect.
	Dialect, NewDialect sql.Dialect
	// MaxRows limits the table. 0: 5 000 000.
	MaxRows int64
	// Memory returns how much memory aggregates may use, and the rows that an operator works on at a time; nil: 512 MiB.
	Memory func() int64
	// Budget is the memory for the state of this table and others; nil: the table has its own, of the size of Memory.
	Budget *spill.Budget
	// Spill is a folder for the state that exceeds the budget; empty: the folder for temporary files.
	Spill string
	// ChangeDataFeed adds a change data feed to the table.
	ChangeDataFeed bool
	// Properties are the entries of table.properties.
	Properties map[string]string
	// Published reports whether the table is published in an Iceberg catalog. From then on, its files get field IDs; nil: it is not.
	Published func(context.Context) bool
	// States chooses the versions of the sources that show whole transactions; nil: each step reads the newest versions.
	States *sql.States
	// IsDismissed reports whether an operator has dismissed a notice about a lost column; nil: none is.
	IsDismissed func(notice.Key) bool
	Logger      *slog.Logger
	// Crash is called at the phases of a commit, for tests that end there; nil: it is not.
	Crash func(phase string)
	// Now is the clock; nil: time.Now.
	Now func() time.Time
}

const (
	defaultMaxRows           = 5_000_000
	defaultMemory, minMemory = 512 << 20, 16 << 20
	// idleFlushInterval is the time after which versions that changed no row are recorded, so that the table itself shows
	// that it is up to date.
	idleFlushInterval = time.Minute
	// maxSkew is how far the clock of another node, which the table has recorded, may be ahead.
	maxSkew = time.Minute
)

// Maintainer maintains a gold table.
//
// Each commit records the versions of the sources that its rows reflect (D1). If the table reflects version 40 of orders, and that is now
// at 43, then Step passes only the rows that those three versions changed through the query. A new Maintainer resumes from a checkpoint or
// computes all rows once, and commits only the difference.
type Maintainer struct {
	Options
	sources           *sources
	table             *delta.Table // nil until it exists
	opener            tableio.Opener
	reflectedVersions versions  // reflected by the rows, whether the table has recorded them or not
	flushedAt         time.Time // when the table last recorded what it reflects
	// follower has the state of the query, and knows where each row is stored. If it is nil, the next Step computes all rows.
	follower   *follower
	checkpoint int64 // the version of the last one, or that at which the table was opened
	surveyed   survey.Files
	// isReplacing reports whether the table may have more files that Spark misreads. Idle steps then go on replacing them.
	isReplacing bool
	// lost has the notices about the lost columns that the query uses, and lostIn finds such columns, by the paths of the sources.
	lost   []notice.Key
	lostIn map[string]*silver.LostColumns

	query           *sql.Query // as it was last computed
	dialect         sql.Dialect
	starColumns     starExpansion
	recomputeGroups bool      // the aggregates have not fit into memory
	usesClock       bool      // the query uses the time
	clock           time.Time // the value of now() in the last step
	failure         failure
	savesSmall      bool // even a small source gets checkpoints, for tests
}

// failure is an error that another attempt would repeat, as long as the sources have the same versions.
type failure struct {
	err      error
	versions versions
	when     time.Time
}

// New returns a Maintainer. It reads nothing yet.
func New(o Options) (*Maintainer, error) {
	if err := sql.CheckKept(o.Query); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrQuery, err)
	}

	o.Path = strings.Trim(o.Path, "/")
	reads, err := sql.Reads(o.Query)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrQuery, err)
	}
	if slices.Contains(reads, o.Path) {
		return nil, fmt.Errorf("%w: it reads %s, the table itself", ErrQuery, o.Path)
	}

	if o.MaxRows <= 0 {
		o.MaxRows = defaultMaxRows
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Memory == nil {
		o.Memory = func() int64 { return defaultMemory }
	}

	if o.Crash == nil {
		o.Crash = func(string) {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	inputs := &sources{lake: o.Lake, states: o.States, tables: map[string]*delta.Table{}, missing: map[string]*missingSource{}}
	return &Maintainer{Options: o, sources: inputs, lostIn: map[string]*silver.LostColumns{}}, nil
}

// Table returns the newest known version of the table, or nil if there is none. It must be called between Steps.
func (m *Maintainer) Table() *delta.Snapshot {
	if m.table == nil {
		return nil
	}
	return m.table.Cached()
}

// Inputs returns the newest known versions of the sources. It must be called between Steps.
func (m *Maintainer) Inputs() (all []*delta.Snapshot) {
	for _, t := range m.sources.tables {
		all = append(all, t.Cached())
	}
	return all
}

// Choice returns the versions of the sources that the last Step has chosen. It must be called between Steps.
func (m *Maintainer) Choice() sql.Choice { return m.sources.choice }

// Uses reports whether the rows depend on a column of a source. It must be called after a Step without an error.
func (m *Maintainer) Uses(source, column string) bool {
	return m.query != nil && m.query.Uses(source, column)
}

// StateBytes returns the size of the state in memory and in files. It must be called between Steps.
func (m *Maintainer) StateBytes() (memory, files int64) {
	if m.follower == nil {
		return 0, 0
	}
	return m.follower.space.Bytes()
}

// Close frees the state. Another Step would be like the first one.
func (m *Maintainer) Close() {
	if m.follower != nil {
		m.follower.space.Close()
	}
	m.follower = nil
	m.reflectedVersions = nil
}

// version is a state of a source.
type version struct {
	ID     string // of the table, which changes if the table is created again
	Number int64
}

// versions are states of sources, by path.
type versions map[string]version

// Result is the result of a Step.
type Result struct {
	// Version is the version that the Step has created, or -1.
	Version int64
	// Added and Deleted are numbers of rows, and Rows is the size of the whole result.
	Added, Deleted, Rows int64
	// Anew reports that the query was computed from all rows and not only from changes, and Why gives the reason. Anew can
	// be set together with an error.
	Anew bool
	Why  string
	// Resumed reports that the Step began with a checkpoint instead.
	Resumed bool
}

var noCommit = Result{Version: -1}

// Step updates the table to the versions of its sources that Options.States chooses. The first Step computes all rows, and later ones
// process only changes. It costs little if there are none, also if it repeats an ErrQuery or ErrRows.
func (m *Maintainer) Step(ctx context.Context) (Result, error) {
	start := m.Now()
	before := m.reflectedVersions

	var sourceVersions versions // It stays nil if a source cannot be read. The step then tries again, and reports the error.
	m.sources.forced = false

	if m.sources.choose(ctx) == nil {
		reached := m.minVersions(m.Table())
		if err := m.sources.checkAhead(reached); err != nil && !m.sources.forceErasures(reached) {
			return noCommit, err
		}
		sourceVersions = versionsOf(m.sources.choice.Tables)
	}

	if err := ctx.Err(); err != nil { // The state stays, so that Stop can store it.
		return noCommit, err
	}
	if m.wouldFailAgain(sourceVersions, start) {
		return noCommit, m.failure.err
	}

	result, err := m.step(ctx, sourceVersions)
	m.failure = failure{}
	if errors.Is(err, ErrQuery) || errors.Is(err, ErrRows) {
		m.failure = failure{err, sourceVersions, start}
	}
	m.trace(start, before, result)

	if err == nil {
		m.purgeHidden(ctx)
	}
	if err == nil && m.follower != nil && m.isSaveDue() {
		m.save(ctx)
	}
	return result, err
}

// wouldFailAgain reports whether the last step has failed on the same input, as with a division by zero in some row.
func (m *Maintainer) wouldFailAgain(sourceVersions versions, now time.Time) bool {
	if m.failure.err == nil || sourceVersions == nil {
		return false
	}

	timeHasChanged := m.usesClock && now.Sub(m.failure.when) >= idleFlushInterval
	return maps.Equal(m.failure.versions, sourceVersions) && !timeHasChanged
}

// step applies the changes of the sources if it can, and otherwise computes all rows.
func (m *Maintainer) step(ctx context.Context, sourceVersions versions) (Result, error) {
	if m.follower != nil && maps.Equal(m.reflectedVersions, sourceVersions) && (!m.usesClock || m.Now().Unix() == m.clock.Unix()) {
		if m.isReplacing {
			m.replaceMisread(ctx)
		}
		return m.flushIfDue(ctx)
	}

	why := ""
	if m.follower != nil {
		result, err := m.applyChanges(ctx, sourceVersions != nil)
		switch {
		case err == nil && result.Version < 0:
			flushed, err := m.flushIfDue(ctx)
			result.Version = flushed.Version
			return result, err
		case err == nil:
			return result, m.maintain(ctx)
		case errors.Is(err, ErrColumnLost): // The state stays, for the time after a dismissal.
			return noCommit, err
		}

		m.Close()
		if ctx.Err() != nil || errors.Is(err, delta.ErrConflict) {
			return noCommit, err
		}
		why = err.Error()
	}

	result, err := m.start(ctx)
	if errors.Is(err, expr.ErrMemory) && !m.recomputeGroups {
		m.Close()
		m.recomputeGroups = true
		result, err = m.start(ctx)
	}

	if err != nil {
		m.Close()
		err = m.classifyError(ctx, err)
		if errors.Is(err, ErrQuery) { // A column of the query may have been excluded.
			m.deleteCheckpoint(ctx)
		}
		return Result{Version: -1, Anew: errors.Is(err, ErrQuery) || errors.Is(err, ErrRows), Why: cmp.Or(why, noState)}, err
	}

	result.Anew = !result.Resumed
	result.Why = cmp.Or(why, m.whyNotResumed())
	return result, m.maintain(ctx)
}

func versionsOf(tables []*delta.Snapshot) versions {
	sourceVersions := versions{}
	for _, s := range tables {
		sourceVersions[s.Table().Path()] = version{s.Metadata.ID, s.Version}
	}
	return sourceVersions
}

// applyChanges updates the table by the changes of its sources. chosen reports whether their versions have been chosen.
func (m *Maintainer) applyChanges(ctx context.Context, chosen bool) (Result, error) {
	if !chosen {
		if err := m.sources.choose(ctx); err != nil {
			return noCommit, err
		}
	}

	snapshot, err := m.table.Snapshot(ctx)
	if err != nil {
		return noCommit, err
	}

	if err := m.checkLostColumns(ctx, snapshot); err != nil {
		return noCommit, err
	}

	if m.needsFieldIDs(ctx, snapshot.Metadata.Configuration) { // An upgrade has ended since the first step.
		snapshot, err = m.applyProperties(ctx, snapshot)
		if err != nil {
			return noCommit, err
		}
	}

	if err := m.follower.relocate(ctx, snapshot); err != nil {
		return noCommit, err
	}

	m.advanceClock(snapshot)
	return m.commit(ctx, m.sources.chosen(m.follower.query.Tables()), false)
}

// advanceClock sets the clock of a step. It is not before that of the table, unless that is far ahead, which checkVisible reports.
func (m *Maintainer) advanceClock(s *delta.Snapshot) {
	m.clock = m.Now().Truncate(time.Second)
	if was, ok := s.Txn(clockID(m.Connector)); ok && was > m.clock.Unix() && time.Unix(was, 0).Sub(m.clock) <= maxSkew {
		m.clock = time.Unix(was, 0)
	}
}

// classifyError marks the errors of the query, as opposed to those of the store.
func (m *Maintainer) classifyError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, delta.ErrNotTable):
		return fmt.Errorf("%w: %w", ErrWaiting, err)
	case sql.AtFault(err), errors.Is(err, ErrQuery):
		return fmt.Errorf("%w, so the table is not updated: %w", ErrQuery, err)
	}
	return err
}

// open returns the newest version of the table, or nil if it does not exist.
func (m *Maintainer) open(ctx context.Context) (*delta.Snapshot, error) {
	if m.table == nil {
		t, err := m.opener.Open(ctx, m.Lake, m.Path, delta.WithLogger(m.Logger))
		if errors.Is(err, delta.ErrNotTable) {
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("open the gold table %s: %w", m.Path, err)
		}
		m.table, m.checkpoint = t, t.Cached().Version
	}

	s, err := m.table.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return s, MayReplace(s)
}

// create creates the table.
func (m *Maintainer) create(ctx context.Context, sc schema.Schema) (*delta.Snapshot, error) {
	conf := map[string]string{
		delta.PropEnableDVs:        "true",
		delta.PropCompressionCodec: props.DefaultCodec,
		delta.PropParquetVersion:   props.DefaultFormat,
		propPath:                   m.Path,
	}

	conf, _ = props.ApplyTableProperties(conf, m.Properties)
	if m.needsFieldIDs(ctx, conf) {
		conf = derivedid.Enable(conf)
	}

	t, err := delta.Create(ctx, m.Lake, m.Path, delta.CreateOptions{Schema: sc, Configuration: conf}, delta.WithLogger(m.Logger))
	switch {
	case errors.Is(err, delta.ErrTableExists):
		return nil, fmt.Errorf("%w: another writer has created the gold table %s", delta.ErrConflict, m.Path)
	case err != nil:
		return nil, fmt.Errorf("create the gold table %s: %w", m.Path, err)
	}

	m.table = t
	return t.Snapshot(ctx)
}

// applyProperties returns a version of the table that has Options.Properties. They get a commit of their own, because files are written
// as the version before them says.
func (mt *Maintainer) applyProperties(ctx context.Context, s *delta.Snapshot) (*delta.Snapshot, error) {
	conf, changed := props.ApplyTableProperties(s.Metadata.Configuration, mt.Properties)
	if mt.needsFieldIDs(ctx, conf) {
		conf = derivedid.Enable(conf)
		changed = true
	}
	if !changed {
		return s, nil
	}

	m := s.Metadata.Clone()
	m.Configuration = conf
	c := mt.table.NewCommit(s)
	c.SetMetadata(m)
	c.Info(delta.CommitInfo{Operation: "SET TBLPROPERTIES"})
	out := c.Do(ctx)
	return out.Snapshot, out.Err
}

// needsFieldIDs reports whether a table with some properties is published, and has no field IDs yet.
func (m *Maintainer) needsFieldIDs(ctx context.Context, conf map[string]string) bool {
	return !derivedid.Enabled(conf) && m.Published != nil && m.Published(ctx)
}

// MayReplace returns an error that wraps ErrForeign unless a table is a gold table or has never been used. A gold table gets its
// properties with the first commit after its creation.
func MayReplace(s *delta.Snapshot) error {
	used := s.NumFiles() > 0
	for range s.Txns() {
		used = true
	}
	if _, ours := s.Property(propWriter); ours || !used {
		return nil
	}
	return fmt.Errorf("the lake already contains a table %s; %w: give gold.path another value", s.Table().Path(), ErrForeign)
}

// origin identifies the table that the versions of a source belong to. The versions of a table that is created again
// start at 0, but a txn can only grow, so it is Base plus the version.
type origin struct {
	ID   string `json:"id"`
	Base int64  `json:"base,omitempty"`
}

// origins returns the sources that a table was computed from, according to its properties.
func origins(s *delta.Snapshot) map[string]origin {
	var out map[string]origin
	text, _ := s.Property(propSources)
	if json.Unmarshal([]byte(text), &out) != nil {
		return nil // not written yet, or written by hand: compute all rows
	}
	return out
}

// recordedVersions returns the versions that a table reflects, according to its txns.
func (m *Maintainer) recordedVersions(s *delta.Snapshot) versions {
	out := versions{}
	for path, o := range origins(s) {
		if n, ok := s.Txn(AppID(m.Connector, path)); ok {
			out[path] = version{o.ID, n - o.Base}
		}
	}
	return out
}

// minVersions returns the versions of the sources before which no step may go back. s is nil if there is no table.
func (m *Maintainer) minVersions(s *delta.Snapshot) versions {
	switch {
	case m.reflectedVersions != nil: // These include the versions that changed no row, and that the table has not recorded yet.
		return m.reflectedVersions
	case s != nil:
		return m.recordedVersions(s)
	}
	return nil
}

// checkVisible returns an error if the table reflects a version of a source that this node cannot see yet, or a later time.
func (m *Maintainer) checkVisible(s *delta.Snapshot, sourceVersions versions) error {
	for path, was := range m.recordedVersions(s) {
		if now, ok := sourceVersions[path]; ok && now.ID == was.ID && now.Number < was.Number {
			return fmt.Errorf("table %s reflects version %d of %s, whose newest version here is %d: waiting for it", m.Path, was.Number, path,
				now.Number)
		}
	}

	if was, _ := s.Txn(clockID(m.Connector)); m.usesClock && was > m.clock.Unix() {
		return fmt.Errorf("table %s reflects the time %s, which is ahead of this node's clock: waiting for it", m.Path,
			time.Unix(was, 0).UTC().Format(time.RFC3339))
	}
	return nil
}

// flushIfDue writes down the versions that changed no row, when they have waited for long enough.
func (m *Maintainer) flushIfDue(ctx context.Context) (Result, error) {
	if m.Now().Sub(m.flushedAt) < idleFlushInterval {
		return noCommit, nil
	}
	return m.Flush(ctx)
}

// Flush records which versions the table reflects, unless it has done so. If another writer has changed the rows, the next Step
// computes all of them instead.
func (m *Maintainer) Flush(ctx context.Context) (Result, error) {
	if m.follower == nil {
		return noCommit, nil
	}
	s, err := m.table.Snapshot(ctx)
	if err != nil {
		return noCommit, err
	}

	m.flushedAt = m.Now()
	if m.checkVisible(s, m.reflectedVersions) != nil || m.follower.relocate(ctx, s) != nil {
		// Somebody else has written to the table, so the next Step examines the rows.
		m.Close()
		return noCommit, nil
	}
	if maps.Equal(m.recordedVersions(s), m.reflectedVersions) {
		return noCommit, nil
	}

	c := m.table.NewCommit(s)
	m.addProgress(c, s, m.reflectedVersions)
	return m.runCommit(ctx, c, noCommit)
}
