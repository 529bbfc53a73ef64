package checks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A rebuild hides readable values only in the versions that follow it. The files of the table that it replaces are vacuumed together, so
// one of them shows whether the old versions still exist. The statistics in the log have values too, until the last commit of the
// replaced table has expired, and with it all earlier commits and checkpoints.

const (
	// subjectOldVersions is the subject of the finding about values that a rebuild has hidden. Its Text has the key of a replaced file
	// and, once the rebuilt table has taken its place, a second line with the key of that commit.
	subjectOldVersions = "old versions"
	// vacuumCheckEvery is how often the watcher looks for those objects.
	vacuumCheckEvery = time.Minute
)

// InheritReadable notes in a rebuilt table which hidden columns are readable in the table that it replaces, or in older versions. If
// it cannot read that table, it notes all hidden columns, and returns the error.
func InheritReadable(ctx context.Context, t *known.Table, old *delta.Snapshot, oldState *mergestate.State) error {
	findings := oldState.Findings
	f, _ := findings.Get(kindReadable, subjectOldVersions)

	// The old table may never have been inspected with this configuration. A new mask for its key, for example, keeps it from opening.
	covers := coversAfterRebuild(t.Config, old, oldState)
	sampled, err := sampleReadable(ctx, old, covers)
	if err != nil { // There is no later chance to look.
		sampled = slices.Collect(maps.Keys(covers))
	}

	if _, isUnsalted := findings.Get(kindReadable, subjectUnsalted); isUnsalted && keyhash.In(old.Schema()) {
		sampled = append(sampled, lakeformat.ColKeyHash)
	}

	if readable := slices.Concat(notedInClear(findings), sampled); len(readable) > 0 {
		for file := range old.Files() {
			key, err := old.Table().ObjectKey(file.Path)
			if err != nil {
				continue
			}
			columns := slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.Values, readable))))
			f = mergestate.Finding{Kind: kindReadable, Subject: subjectOldVersions, Text: key, Values: columns}
			break
		}
	}

	if len(f.Values) > 0 {
		t.Unsaved = t.State.Findings.Put(f) || t.Unsaved
	}
	return err
}

// coversAfterRebuild returns how a rebuild with a configuration hides the columns of a table, by their names in the source.
func coversAfterRebuild(c *config.Sink, old *delta.Snapshot, oldState *mergestate.State) map[string]cover {
	if !Hides(c) {
		return nil
	}

	m := &known.Table{}
	m.Config = c
	m.State = oldState
	m.Columns = evolve.New(old.Schema(), evolve.Policy{})
	m.LoadHolds()
	m.Keys = c.SilverKeys
	if len(m.Keys) == 0 {
		text, _ := old.Property(table.PropKeys)
		m.Keys, _ = table.DecodeKeys(text) // a table without the property has no key
	}

	covers, identifying := map[string]cover{}, keptAsIdentity(m)
	for _, col := range m.Columns.Source {
		if slices.Contains(identifying, col.Source) {
			covers[col.Source] = dropped
		} else if how := coverOf(m, col.Source); how != nil {
			covers[col.Source] = how
		} else if how, _ := coverOfTransforms(m, col.Source); how != nil && slices.Contains(m.Keys, col.Source) {
			covers[col.Source] = how // Unlike the old table, the new one may not fill it from the record's key.
		}
	}

	return covers
}

// recheckOldVersions removes the finding about old versions once their files and their commits are gone, and bronze is clean too.
func (wt *Watcher) recheckOldVersions(ctx context.Context) error {
	m := wt.table
	f, found := m.State.Findings.Get(kindReadable, subjectOldVersions)
	isRebuilding := m.Delta.Path() != wt.path
	if !found || isRebuilding || wt.now().Before(wt.hidden.nextVacuumCheck) {
		return nil
	}

	if !strings.Contains(f.Text, "\n") {
		commit, err := m.Delta.ObjectKey(fmt.Sprintf("_delta_log/%020d.json", max(0, m.Snap.Version-1)))
		if err != nil {
			return err
		}
		f.Text += "\n" + commit
		m.Unsaved = m.State.Findings.Put(f) || m.Unsaved
	}

	wt.hidden.nextVacuumCheck = wt.now().Add(vacuumCheckEvery)
	if strings.HasPrefix(f.Text, onlyInBronze) {
		return wt.recheckBronze(ctx, f)
	}

	for key := range strings.SplitSeq(f.Text, "\n") {
		if _, err := wt.bucket.Stat(ctx, key); !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	return wt.recheckBronze(ctx, f)
}

// HasOldVersions reports whether the versions before a table's last rebuild still exist, and show hidden values.
func HasOldVersions(l mergestate.Findings) bool {
	f, found := l.Get(kindReadable, subjectOldVersions)
	return found && !strings.HasPrefix(f.Text, onlyInBronze)
}

// OldVersionsEnd returns the version with which the log must begin for those to be gone, or 0 if that is not known yet. The files of the
// replaced table only expire together with the commit that has removed them, which follows the one in the finding.
func OldVersionsEnd(l mergestate.Findings) int64 {
	f, _ := l.Get(kindReadable, subjectOldVersions)
	_, commit, _ := strings.Cut(f.Text, "\n")
	version, err := strconv.ParseInt(strings.TrimSuffix(path.Base(commit), ".json"), 10, 64)
	if err != nil {
		return 0
	}
	return version + 2
}

// describeOldVersions returns the text about those columns of a finding that are still hidden, or "". The erasure is not offered as the
// fix, since it also removes the masks.
func (wt *Watcher) describeOldVersions(f mergestate.Finding) (text, repair string) {
	if strings.HasPrefix(f.Text, onlyInBronze) {
		return wt.describeBronze(f)
	}

	m := wt.table
	listed := slices.Concat(m.Lists().Masked, m.Lists().Excluded)
	listed = slices.Concat(listed, evolve.Parents(listed), evolve.Parents(m.Lists().Included))
	renames := m.Config.Raw[smt.RenamesKey] != "" // a setting may hide a column by another name
	columns := slices.DeleteFunc(slices.Clone(f.Values), func(name string) bool {
		stillHidden := coverOf(m, name) != nil || unlisted(m, name) || m.Columns.Calls(listed, name, nil) || (renames && len(listed) > 0)
		return !stillHidden || name == lakeformat.ColKeyHash
	})
	if len(columns) == 0 && m.Salting.IsOn() && slices.Contains(f.Values, lakeformat.ColKeyHash) {
		return "A rebuild has hashed the keys of the current rows with a salt, but old versions of the table have hashes without it until " +
				"they are vacuumed. Whoever reads those can confirm a guess of a key.",
			"# You can wait for that, shorten versions.retention.ms, or dismiss the notice to accept the hashes."
	}

	if len(columns) == 0 {
		return "", ""
	}

	text = fmt.Sprintf("A rebuild has hidden %s in the current rows, but old versions of the table and of its gold tables show the values "+
		"until they are vacuumed.", describeParts(m, columns))
	expire := notice.Command("sluice", "connector", "put", m.Connector, "--patch", "versions.retention.ms=1800000")
	wait := "You can wait for that, or dismiss the notice to accept the values. The statistics in the logs may keep some until those " +
		"expire.\nTo delete the old versions sooner, run `" + expire + "`, which limits time travel and change feeds in all tables of the " +
		"connector to 30 minutes. Gold connectors have the same property."
	if m.Snap != nil && rebuildlog.ExpiresOldVersions(m.Snap, m.Config) {
		wait = "No action is needed, since the old versions expire half an hour after the rebuild."
	}

	return wt.withErasureAdvice(text, notice.Advise("", wait,
		"A gold table that is no longer updated keeps them until you correct its query or drop it."), columns)
}
