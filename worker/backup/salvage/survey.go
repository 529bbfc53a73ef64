package salvage

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/source/pipe"
)

// ownerSearch is the number of commits in which the writer of an unreadable log is searched.
const ownerSearch = 20

// table is a table of the lake as it was found.
type table struct {
	path string
	// Snapshot is the newest version that can be read, or nil. logEnd is the highest version in the log.
	*delta.Snapshot
	logEnd int64
	// own reports whether the mirror writes the table. The remaining fields are set only if it does.
	own   bool
	files *lakefiles.Checker
	lost  []*delta.Add
	// stateLost reports whether the merge state of a silver table is incomplete.
	stateLost bool
	// stranded contains the readable commits that follow a gap in the log of a bronze table.
	stranded []*delta.Actions
}

func (t *table) version() int64 {
	if t.Snapshot == nil {
		return -1
	}
	return t.Version
}

func (t *table) logBroken() bool { return t.version() < t.logEnd }
func (t *table) isSilver() bool  { return t.Snapshot != nil && silver.IsTable(t.Snapshot) }

func (t *table) isGoldTable() bool {
	if t.Snapshot == nil {
		return false
	}
	_, ok := gold.Writer(t.Snapshot)
	return ok
}

// survey is the condition of a mirror's part of a lake.
type survey struct {
	lake       objstore.Bucket
	connectors []string
	tables     map[string]*table
	// positions contains the key of each source's newest checkpoint, and badPositions those of truncated ones.
	positions    map[string]string
	badPositions []string
	badStates    []consistent.Store
}

// inspect examines the lake. It changes nothing.
func inspect(ctx context.Context, lake objstore.Bucket, connectors []string) (*survey, error) {
	watched := &faultRecorder{Bucket: lake}
	s := &survey{lake: watched, connectors: connectors, tables: map[string]*table{}, positions: map[string]string{}}

	// The states come first, so that they are not ahead of the tables of a mirror that is running.
	states := map[string]*consistent.Object{}
	for _, name := range connectors {
		state, err := s.readState(ctx, name)
		if err != nil {
			return nil, err
		}
		states[name] = state
		if err := s.inspectPosition(ctx, name); err != nil {
			return nil, err
		}
	}

	paths, _, err := delta.Find(ctx, lake, "")
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		s.tables[path] = &table{path: path, logEnd: -1}
	}

	if err := lakefiles.Each(ctx, slices.Collect(maps.Values(s.tables)), s.inspectTable); err != nil {
		return nil, err
	}
	if err := s.omitLeftovers(ctx); err != nil {
		return nil, err
	}
	if fault := watched.fault.Load(); fault != nil {
		return nil, *fault
	}

	for _, name := range connectors {
		if states[name] != nil && !s.matches(states[name]) {
			s.badStates = append(s.badStates, consistent.Store{Lake: lake, Connector: name})
		}
	}

	return s, nil
}

// omitLeftovers leaves out previews, and rebuilds that will not be continued. A crash while they are deleted makes them look damaged.
func (s *survey) omitLeftovers(ctx context.Context) error {
	for _, t := range s.where(func(t *table) bool { return t.own && admin.Home(t.path) != t.path }) {
		home := admin.Home(t.path)
		stored, err := lifecycle.Read(ctx, s.lake, home)
		if err != nil {
			return err
		}

		old := s.tables[home]
		finished := old != nil && old.Snapshot != nil && admin.WasReplacedBy(old.Snapshot, stored.Dir)
		if t.path != home+"/"+stored.Dir || stored.Pending == lifecycle.Rebuild || finished {
			delete(s.tables, t.path)
		}
	}

	return nil
}

// readState returns the newest state of a sink, or nil. States that cannot be read or continued are added to badStates.
func (s *survey) readState(ctx context.Context, connector string) (*consistent.Object, error) {
	states := consistent.Store{Lake: s.lake, Connector: connector}
	all, err := lakefiles.List(ctx, s.lake, states.Directory()+"/", "")
	if err != nil || len(all) == 0 {
		return nil, err
	}
	state, err := states.Newest(ctx)
	if errors.Is(err, consistent.ErrNone) {
		return nil, nil
	}

	// Readers do not find the states that follow a missing one.
	hasGap := err == nil && all[len(all)-1].Key > fmt.Sprintf("%s/%020d.json", states.Directory(), state.Number)
	if hasGap || errors.Is(err, consistent.ErrUnreadable) {
		s.badStates = append(s.badStates, states)
		return nil, nil
	}
	return state, err
}

// matches reports whether the versions in a state exist, and will outlast the repair. Readers recognize a deleted table by themselves.
func (s *survey) matches(state *consistent.Object) bool {
	for path, t := range s.tables {
		listed := state.Choose([]string{path})
		if listed == nil {
			continue
		}
		if s.damaged(t) || (t.Snapshot != nil && listed.Tables[path].ID == t.Metadata.ID && listed.Tables[path].Version > t.Version) {
			return false
		}
	}

	return true
}

// inspectPosition finds the newest checkpoint of a source that is not truncated.
func (s *survey) inspectPosition(ctx context.Context, source string) error {
	all, err := lakefiles.List(ctx, s.lake, lakeformat.Sources+lakeformat.ConnectorDirectory(source)+"/", "")
	if err != nil {
		return err
	}

	for _, info := range slices.Backward(all) {
		if !strings.HasSuffix(info.Key, ".json") {
			continue
		}

		text, err := s.lake.Get(ctx, info.Key)
		if err != nil {
			return err
		}
		if json.Valid(text) {
			s.positions[source] = info.Key
			break
		}
		s.badPositions = append(s.badPositions, info.Key)
	}

	return nil
}

func isDamage(err error) bool {
	_, corrupt := errors.AsType[*delta.CorruptError](err)
	return corrupt || errors.Is(err, delta.ErrGap) || errors.Is(err, delta.ErrVersionNotFound)
}

func (s *survey) inspectTable(ctx context.Context, t *table) error {
	err := s.open(ctx, t)
	if errors.Is(err, delta.ErrNotTable) || errors.Is(err, delta.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return err
	}

	t.own, err = s.owns(ctx, t)
	if err != nil || !t.own || t.Snapshot == nil {
		return err
	}

	t.files, err = lakefiles.NewChecker(ctx, t.Snapshot)
	if err != nil {
		return err
	}

	t.lost, err = t.files.Lost(ctx, t.Snapshot)
	if err != nil || !t.isSilver() {
		return err
	}
	complete, err := t.files.HasMergeState(ctx, t.path, lakefiles.MergeStateNumber(t.Snapshot))
	t.stateLost = !complete
	return err
}

// open finds the newest readable version of a table, and the end of its log.
func (s *survey) open(ctx context.Context, t *table) error {
	opened, err := delta.Open(ctx, s.lake, t.path)
	after := ""
	if err == nil {
		t.Snapshot = opened.Cached()
		after = lakefiles.VersionPrefix(t.path, t.Version) // Open stops at a missing commit without looking beyond it.
	} else if !isDamage(err) {
		return err
	}

	log, err := lakefiles.List(ctx, s.lake, t.path+lakefiles.Log, after)
	if err != nil {
		return err
	}

	starts := []int64{0}
	for _, info := range log {
		if version, ok := lakefiles.LogVersion(t.path, info.Key); ok {
			t.logEnd = version
			if strings.Contains(info.Key, ".checkpoint.") {
				starts = append(starts, version)
			}
		}
	}

	for _, version := range slices.Backward(starts) {
		if version <= t.version() {
			break
		}
		start, err := delta.OpenAt(ctx, s.lake, t.path, version)
		if err == nil {
			t.Snapshot = start
		} else if !isDamage(err) {
			return err
		}
	}

	for t.Snapshot != nil && t.logBroken() {
		next, err := t.Advance(ctx, t.Version+1)
		if isDamage(err) {
			break
		}
		if err != nil {
			return err
		}
		t.Snapshot = next
	}

	return nil
}

// owns reports whether one of the mirror's connectors has stored its progress in a table.
func (s *survey) owns(ctx context.Context, t *table) (bool, error) {
	if t.Snapshot != nil {
		for txn := range t.Txns() {
			parts := strings.Split(txn.AppID, "/")
			namesConnector := strings.HasPrefix(txn.AppID, lakeformat.TxnProgress) || strings.HasPrefix(txn.AppID, lakeformat.TxnDeadLetters)
			if namesConnector && len(parts) > 2 && slices.Contains(s.connectors, parts[1]) {
				return true, nil
			}
		}
	}

	for version := t.logEnd; version > max(t.version(), t.logEnd-ownerSearch); version-- {
		text, err := s.lake.Get(ctx, lakefiles.CommitKey(t.path, version))
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return false, err
		}

		hasCommitted := func(name string) bool {
			return bytes.Contains(text, []byte(`"appId":"`+lakeformat.TxnProgress+name+"/"))
		}
		if slices.ContainsFunc(s.connectors, hasCommitted) {
			return true, nil
		}
	}

	return false, nil
}

// inputs returns the readable bronze tables of a silver table. For any other table, it returns that table if it is readable.
func (s *survey) inputs(t *table) (inputs []*table) {
	paths := []string{t.path}
	if t.isSilver() {
		paths = slices.Sorted(maps.Keys(progress.Of(t.Snapshot, "").Bronze()))
	}
	for _, path := range paths {
		if bronzeTable := s.tables[path]; bronzeTable != nil && bronzeTable.Snapshot != nil {
			inputs = append(inputs, bronzeTable)
		}
	}

	return inputs
}

// repairable reports whether a table is the mirror's, and has no records from a broker, which no source could copy again.
func (s *survey) repairable(t *table) bool {
	for _, bronzeTable := range s.inputs(t) {
		if len(bronze.TopicNumbers(bronzeTable.Snapshot)) > 0 && len(bronze.Topics(bronzeTable.Snapshot)) == 0 { // an event table
			return false
		}
		for _, topic := range bronze.Topics(bronzeTable.Snapshot) {
			if _, err := bronze.ProgressOf(bronzeTable.Snapshot, "", topic, pipe.TopicID, 0); err != nil {
				return false
			}
		}
	}

	return t.own
}

// ahead reports whether a silver or gold table was made from a version that its input does not have.
func (s *survey) ahead(t *table) bool {
	if t.isSilver() {
		merged := progress.Of(t.Snapshot, "")
		return slices.ContainsFunc(s.inputs(t), func(bronzeTable *table) bool {
			return merged.Follows(bronzeTable.path, bronzeTable.Metadata.ID) && merged.At(bronzeTable.path) > bronzeTable.Version
		})
	}

	if t.isGoldTable() {
		for path := range gold.Sources(t.Snapshot) {
			if input := s.tables[path]; input != nil && input.Snapshot != nil && gold.IsAhead(t.Snapshot, input.Snapshot) {
				return true
			}
		}
	}
	return false
}

func (s *survey) damaged(t *table) bool {
	return (t.logBroken() || len(t.lost) > 0 || t.stateLost || s.ahead(t)) && s.repairable(t)
}

// where returns some of the tables, sorted by path.
func (s *survey) where(keep func(*table) bool) (tables []*table) {
	for _, path := range slices.Sorted(maps.Keys(s.tables)) {
		if keep(s.tables[path]) {
			tables = append(tables, s.tables[path])
		}
	}
	return tables
}

func (s *survey) sound() bool {
	return len(s.badPositions) == 0 && len(s.badStates) == 0 && len(s.where(s.damaged)) == 0
}

// unchangedSince reports whether nothing has written the mirror's tables or positions between two surveys.
func (s *survey) unchangedSince(earlier *survey) bool {
	moved := func(t *table) bool {
		was := earlier.tables[t.path]
		return t.own && (was == nil || was.version() != t.version() || was.logEnd != t.logEnd || len(was.lost) != len(t.lost))
	}
	return maps.Equal(s.positions, earlier.positions) && len(s.where(moved)) == 0
}

// faultRecorder remembers a read that has failed. Readers of a log work around such a failure or report it as damage, and no repair may
// rest on that.
type faultRecorder struct {
	objstore.Bucket
	fault atomic.Pointer[error]
}

func (f *faultRecorder) record(err error) error {
	if err != nil && !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, context.Canceled) {
		f.fault.Store(&err)
	}
	return err
}

// Get implements objstore.Bucket.
func (f *faultRecorder) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := f.Bucket.Get(ctx, key)
	return data, f.record(err)
}

// ReadRange implements objstore.Bucket.
func (f *faultRecorder) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := f.Bucket.ReadRange(ctx, key, offset, length)
	return data, f.record(err)
}

// Delete implements objstore.Bucket. It refuses once a read has failed.
func (f *faultRecorder) Delete(ctx context.Context, key string) error {
	if fault := f.fault.Load(); fault != nil {
		return *fault
	}
	return f.Bucket.Delete(ctx, key)
}
