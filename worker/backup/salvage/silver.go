package salvage

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/progress"
)

// maxRollback limits the search for a complete version. Older ones have lost their merge states in any case.
const maxRollback = 50

// repairSilver continues a silver table from a recent complete version. Without one, the table keeps the rows that can be read, and
// merges all of bronze again.
func (r *repair) repairSilver(ctx context.Context, t *table) error {
	if !t.isSilver() {
		return nil
	}

	// If bronze is damaged too, the later versions may have the only record of some changes.
	if t.stateLost || (len(t.lost) > 0 && !r.ahead(t) && !slices.ContainsFunc(r.inputs(t), r.damaged)) {
		if err := r.rollBack(ctx, t); err != nil {
			return err
		}
	}
	c := t.Table().NewCommit(t.Snapshot)
	merged := progress.Of(t.Snapshot, "")
	var causes []string

	if t.stateLost {
		later, err := r.laterMergeState(ctx, t)
		if err != nil {
			return err
		}
		if later < 0 {
			return r.recreate(ctx, t)
		}
		c.Progress(merged.StateID(), lakefiles.MergeStateNumber(t.Snapshot), later)
		causes = append(causes, "its merge state is newer than its rows")
	}

	if len(t.lost) > 0 {
		causes = append(causes, describeFiles(t.lost))
	}
	if r.ahead(t) {
		causes = append(causes, "it is newer than its bronze table")
	}
	if len(causes) == 0 {
		return nil
	}
	what := strings.Join(causes, ", and ") + ", so it merges bronze again and is copied from the database"

	// A merge does not fill the holes between the versions of a row that remain, but a rebuild does.
	if t.isHistory() && (len(t.lost) > 0 || t.stateLost) {
		if !r.bronzeHasAll(t) {
			what += ". Some earlier versions of its rows may be lost"
		} else if err := lifecycle.Submit(ctx, r.lake, admin.Home(t.path), lifecycle.Rebuild); err != nil {
			return err
		}
	}

	for _, f := range t.lost {
		c.Remove(f)
	}
	for _, bronzeTable := range r.inputs(t) {
		merged.Bind(bronzeTable.path, bronzeTable.Metadata.ID, bronze.TopicNumbers(bronzeTable.Snapshot), -1)
	}
	merged.Put(c, nil)
	return r.commit(ctx, t, c, what)
}

func (t *table) isHistory() bool { return t.Schema().Index(lakeformat.ColEnd) >= 0 }

// bronzeHasAll reports whether bronze certainly contains every record that a silver table has merged.
func (r *repair) bronzeHasAll(t *table) bool {
	merged := progress.Of(t.Snapshot, "")
	inputs := r.inputs(t)
	for _, bronzeTable := range inputs {
		offsets := int64(0)
		for _, topic := range bronze.Topics(bronzeTable.Snapshot) {
			offsets += bronze.Offsets(bronzeTable.Snapshot, "", topic)[0]
		}
		rows, _ := bronzeTable.NumRecords()
		if rows != offsets || r.damaged(bronzeTable) || merged.Restarted(bronzeTable.path) ||
			!merged.Follows(bronzeTable.path, bronzeTable.Metadata.ID) {
			return false
		}
	}

	return len(inputs) == len(merged.Bronze()) && !r.ahead(t)
}

// rollBack makes the last complete version of a table its newest, if there is one.
func (r *repair) rollBack(ctx context.Context, t *table) error {
	complete, err := t.lastComplete(ctx)
	if isDamage(err) {
		return nil
	}
	if complete == nil {
		return err
	}

	r.say("%s: files of the versions after %d are missing, so it continues from that version and is copied from the database.", t.path,
		complete.Version)
	t.lost = nil
	t.stateLost = false
	return r.goBack(ctx, t, complete.Version)
}

// lastComplete returns the last version with all its files and its merge state, or nil.
func (t *table) lastComplete(ctx context.Context) (*delta.Snapshot, error) {
	for s := t.Snapshot; s.Version > max(1, t.Version-maxRollback); {
		ok, err := lakefiles.MayGoBack(ctx, s, s.Version-1)
		if !ok {
			return nil, err
		}
		s, err = t.Table().SnapshotAt(ctx, s.Version-1)
		if err != nil {
			return nil, err
		}

		lost, err := t.files.Lost(ctx, s)
		if err != nil {
			return nil, err
		}

		hasState, err := t.files.HasMergeState(ctx, t.path, lakefiles.MergeStateNumber(s))
		if err != nil {
			return nil, err
		}
		if hasState && len(lost) == 0 {
			return s, nil
		}
	}

	return nil, nil
}

// laterMergeState returns the number of the first complete merge state after the table's own, or -1. A tool finds only such states if it
// copies them some time after the log.
func (r *repair) laterMergeState(ctx context.Context, t *table) (int64, error) {
	all, err := lakefiles.List(ctx, r.lake, t.path+"/"+lakeformat.MergeState, "")
	if err != nil {
		return 0, err
	}

	own := lakefiles.MergeStateNumber(t.Snapshot)
	for _, info := range all {
		number, err := strconv.ParseInt(path.Base(info.Key), 10, 64)
		if err != nil || number <= own {
			continue
		}
		if complete, err := t.files.HasMergeState(ctx, t.path, number); complete || err != nil {
			return number, err
		}
	}

	return -1, nil
}

// recreate discards a table that has no merge state, unless it has a history that exists nowhere else.
func (r *repair) recreate(ctx context.Context, t *table) error {
	if t.isHistory() && !r.bronzeHasAll(t) {
		r.say("%s cannot be continued, because its directory %s is incomplete, and bronze does not have its whole history. Move the table "+
			"out of the lake to keep that history, and restart the mirror, which then begins a new one.", t.path, lakeformat.MergeState)
		return nil
	}
	r.say("%s: its merge state is missing, so it is created again from bronze and the database. Its earlier versions are lost.", t.path)
	return r.discard(ctx, t)
}
