package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
)

var (
	commitKey = regexp.MustCompile(`^(\w+/[^/]+)/_delta_log/(\d+)\.json$`)
	operation = regexp.MustCompile(`"operation":"([^"]*)"`)
)

// observe writes an object, and checks what readers can then see.
func (w *world) observe(key string, data []byte, write func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := write(); err != nil {
		return err
	}
	if err := w.checkObject(key, data); err != nil {
		w.fail("%s: %v", key, err)
	}
	return nil
}

func (w *world) checkObject(key string, data []byte) error {
	if err := errors.Join(checkHidden(key, data), w.checkStaysErased(data)); err != nil {
		return err
	}
	if strings.HasPrefix(key, "_sluice/states/") {
		return w.checkState(data)
	}

	commit := commitKey.FindStringSubmatch(key)
	if commit == nil {
		return nil
	}

	path := commit[1]
	version, _ := strconv.ParseInt(commit[2], 10, 64) // it has only digits
	w.commits[path] = append(w.commits[path], time.Now())
	if verbose {
		w.note("        %s %d %s", path, version, operation.Find(data))
	}
	if len(w.salts) > 1 && strings.HasPrefix(path, "silver/") && mayWait(path) {
		if c, err := w.read(path, version); err == nil && len(c.salts) > 1 { // otherwise an erasure has removed the version
			return fmt.Errorf("it has masks with the salts %v", c.salts)
		}
	}

	switch {
	case path == goldPath && w.wholeGold:
		_, err := w.goldShows()
		return err
	case strings.HasPrefix(path, "silver/") && bytes.Contains(data, []byte(`"operation":"REBUILD"`)):
		w.replaced[path]++
		return w.checkReplacement(path, version)
	case strings.HasPrefix(path, w.pathOf(string(keyless))) && !w.withoutFollow:
		return w.checkNoRowTwice(path, version)
	}

	return nil
}

// checkNoRowTwice checks that a table without a key does not show two copies at once. The application never duplicates a lasting row.
func (w *world) checkNoRowTwice(path string, version int64) error {
	c, err := w.read(path, version)
	if err != nil {
		return err
	}

	seen := map[string]bool{}
	for _, r := range c.rows {
		values := show([]row{r}, loggedColumns)
		if r.lasting() && seen[values] {
			return fmt.Errorf("it has the row%s twice:%s", values, show(c.rows, loggedColumns))
		}
		seen[values] = true
	}

	return nil
}

// checkState compares each table of a state with the database at the state's position.
func (w *world) checkState(data []byte) error {
	var state consistent.Object
	if err := json.Unmarshal(data, &state); err != nil {
		return err
	}
	at := state.Position.Commit
	if at < w.lastState {
		return fmt.Errorf("the position goes back from %d to %d", w.lastState, at)
	}
	w.lastState = at

	for path, version := range state.Tables {
		c, err := w.read(path, version.Version)
		if err != nil && w.erasing { // an erasure deletes versions at once
			continue
		}
		if err != nil {
			return err
		}
		if c.Metadata.ID != version.ID {
			return fmt.Errorf("it lists another table than the one in %s", path)
		}

		t := w.db.tableBefore(at, strings.TrimPrefix(path, w.pathOf("")))
		if t == nil {
			return fmt.Errorf("the database did not have the table of %s at %d", path, at)
		}
		if got, want := show(c.rows, loggedColumns), show(t.rows, loggedColumns); got != want {
			return fmt.Errorf("version %d of %s has\n%s\nbut at %d the database had\n%s", c.Version, path, got, at, want)
		}
	}

	return nil
}

// checkReplacement checks that a rebuilt table has each lasting row of the old one, and in no older version. A history must also have
// its former versions.
func (w *world) checkReplacement(path string, version int64) error {
	old, err := w.read(path, version-1)
	if err != nil {
		return err
	}
	next, err := w.read(path, version)
	if err != nil {
		return err
	}

	for _, was := range slices.Concat(old.rows, old.ended) {
		continues := func(r row) bool {
			return r["id"] == was["id"] && (r["n"] == was["n"] || (r.number("n") > was.number("n") && !old.isHistory()))
		}
		if was.lasting() && !slices.ContainsFunc(slices.Concat(next.rows, next.ended), continues) {
			return fmt.Errorf("the replacement loses the row %v: it has%s", was, show(next.rows, loggedColumns))
		}
	}

	return nil
}

// defineGold makes the gold table add up the busy tables, under their present names.
func (w *world) defineGold() {
	var parts []string
	for _, k := range w.busy() {
		part := fmt.Sprintf(`SELECT '%s' AS kind, sum(n) AS n FROM silver.%q`, k, strings.TrimPrefix(w.path(k), "silver/"))
		if w.db.table(k).name == string(history) { // under another name it has no override
			part += " WHERE " + endColumn + " IS NULL"
		}
		parts = append(parts, part)
	}

	w.call("PUT", "/connectors/"+goldName+"/config", map[string]string{
		"connector.class":  "LakehouseGold",
		"gold.path":        goldPath,
		"gold.query":       strings.Join(parts, " UNION ALL "),
		"gold.interval.ms": "2000",
	}, nil)
}

// goldShows returns the oldest of the transactions that the rows of the gold table show. With states, all must show the same one.
// The caller holds w.mu.
func (w *world) goldShows() (*transaction, error) {
	c, err := w.read(goldPath, newestVersion)
	if err != nil {
		return nil, err
	}
	if len(c.rows) != len(w.busy()) {
		return nil, fmt.Errorf("gold has the rows %v", c.rows)
	}

	open := c.rows
	for _, x := range slices.Backward(w.db.all()) {
		rest := slices.DeleteFunc(slices.Clone(open), func(r row) bool { return r.number("n") == sum(x.tables[kind(r["kind"])].rows) })
		if len(rest) == 0 {
			return x, nil
		}
		if w.variablePath {
			open = rest
		}
	}

	if w.mixesPartitions() {
		return w.goldReachedByAllRows(c)
	}
	return nil, fmt.Errorf("the database never had the sums in gold: %v", c.rows)
}

// checkVersions checks that each table has all files of the versions that it keeps, and of their changes.
func (w *world) checkVersions() {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.hasErased { // an erasure keeps the commit that has removed the files with the values
		return
	}

	for _, k := range w.kinds {
		s, err := w.snapshot(w.path(k), newestVersion)
		w.must(err)
		for _, file := range w.filesInLog(s) {
			_, err := w.lake.Stat(w.t.Context(), w.path(k)+"/"+file)
			w.must(err)
		}
	}
}

func (w *world) filesInLog(s *delta.Snapshot) (files []string) {
	oldest, err := s.OldestVersion(w.t.Context())
	w.must(err)

	for c, err := range s.Table().Commits(w.t.Context(), oldest, s.Version) {
		w.must(err)
		for _, f := range c.Adds {
			files = append(files, f.Path)
		}
		for _, f := range c.Removes {
			files = append(files, f.Path)
		}
	}

	return files
}
