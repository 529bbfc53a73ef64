package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/text/usertime"
	"sluice.io/sluice/worker/silver/admin"
)

func (a *app) tableCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "table",
		Aliases: []string{"tables"},
		Short:   "Inspect and maintain Delta tables",
		Long: "Inspect and maintain Delta tables, including tables that other programs wrote.\n\n" +
			"TABLE can be a name, such as orders, shop.public.orders or bronze/shop.public.orders, which is looked up on the node\n" +
			"or in --lake. It can also be a path or URL, such as data/lake/silver/orders or s3://bucket/lake/silver/orders, which\n" +
			"works without a node.",
	}

	a.restFlag(c)
	a.lakeFlag(c)
	c.AddCommand(a.tableList(), a.tableErasures(), a.tableRebuild(), a.tableDrop(), a.tableWait())
	for _, sub := range []*cobra.Command{a.tableInfo(), a.tableCat(), a.tableHistory(), a.tableDiff(), a.tableFsck(), a.tableVerify(),
		a.tableOptimize(), a.tableVacuum(), a.tableWhy(), a.tableErase()} {
		c.AddCommand(a.acceptNames(sub))
	}
	return c
}

// location splits the path or URL of a table into its bucket and the path in it. A local table is opened from the root
// of the file system, so that absolute paths in its log, such as those of a shallow clone, can be resolved.
func location(target string) (bucket, path string) {
	if scheme, rest, ok := strings.Cut(target, "://"); ok && scheme != "file" {
		rest, query, found := strings.Cut(rest, "?")
		name, key, _ := strings.Cut(strings.TrimRight(rest, "/"), "/")
		bucket = scheme + "://" + name
		if found {
			bucket += "?" + query
		}
		return bucket, key
	}

	local := strings.TrimPrefix(target, "file://")
	if abs, err := filepath.Abs(local); err == nil {
		local = abs
	}
	root := filepath.VolumeName(local) + string(filepath.Separator)
	return root, filepath.ToSlash(strings.TrimPrefix(local, root))
}

// openTable opens a table by path or URL. Its errors say what is there instead.
func openTable(ctx context.Context, target string) (*delta.Table, error) {
	_, path, b, err := openLake(ctx, target)
	if err != nil {
		return nil, err
	}
	t, err := delta.Open(ctx, b, path)
	if err != nil {
		return nil, tableError(target, err)
	}
	return t, nil
}

// openLake opens the bucket of a table and returns the table's path in it.
func openLake(ctx context.Context, target string) (lake, path string, b objstore.Bucket, err error) {
	if err := checkLocal(target); err != nil {
		return "", "", nil, err
	}
	if scheme, rest, ok := strings.Cut(target, "://"); ok && scheme != "file" {
		if bucket, _, _ := strings.Cut(rest, "?"); strings.Trim(bucket, "/") == "" || strings.HasPrefix(bucket, "/") {
			return "", "", nil, usagef("%s does not specify a bucket: %s://bucket/path/of/table", target, scheme)
		}
	}

	lake, path = location(target)
	b, err = stores.Open(ctx, lake)
	return lake, path, b, err
}

// checkLocal returns what is wrong with a local path, before the store does so in other terms.
func checkLocal(target string) error {
	if strings.Contains(target, "://") && !strings.HasPrefix(target, "file://") {
		return nil
	}

	local := strings.TrimPrefix(target, "file://")
	info, err := os.Stat(local)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR): // or below a file
		return fmt.Errorf("there is nothing at %s%s", local, nearFile(local))
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("no permission to read %s", local)
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is a file; a table is a directory that contains _delta_log", local)
	}

	dir, err := os.Open(local) // It is not read, since a table may have millions of files.
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("no permission to read the directory %s", local)
	}
	if err == nil {
		_ = dir.Close()
	}
	return nil
}

func tableError(target string, err error) error {
	switch {
	case errors.Is(err, delta.ErrNotTable):
		return fmt.Errorf("there is no Delta table at %s (`sluice table list %s` looks for tables below it)", target, target)
	case errors.Is(err, objstore.ErrPermission), errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("no permission to read %s: %w", target, err)
	}
	return err
}

// changeError is tableError for commands that write.
func changeError(target string, err error) error {
	if errors.Is(err, objstore.ErrPermission) || errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("no permission to change %s: %w", target, err)
	}
	return tableError(target, err)
}

// versionFlags are --version and --as-of.
type versionFlags struct {
	version int64
	asOf    string
}

func (v *versionFlags) add(c *cobra.Command) {
	versionFlag(c, &v.version, "version", "version to show (default: the newest)")
	c.Flags().StringVar(&v.asOf, "as-of", "", "show the table as of this time, such as 2026-01-31T12:00:00Z")
}

// versionFlag adds a flag for a version. Its default is -1, which users cannot enter.
func versionFlag(c *cobra.Command, p *int64, name, usage string) {
	*p = -1
	c.Flags().Var((*tableVersion)(p), name, usage)
}

type tableVersion int64

// Set implements pflag.Value.
func (v *tableVersion) Set(text string) error {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return errors.New("versions start at 0")
	}
	*v = tableVersion(n)
	return nil
}

// String implements pflag.Value.
func (v *tableVersion) String() string {
	if *v < 0 {
		return ""
	}
	return strconv.FormatInt(int64(*v), 10)
}

// Type implements pflag.Value.
func (v *tableVersion) Type() string { return "int" }

// open opens the table at the requested version. It does not read any other version, since the newest may be damaged.
func (v *versionFlags) open(ctx context.Context, target string) (*delta.Snapshot, error) {
	_, path, b, err := openLake(ctx, target)
	if err != nil {
		return nil, err
	}
	s, err := v.snapshotIn(ctx, b, path)
	if err != nil {
		return nil, tableError(target, delta.ExplainExpiry(ctx, err))
	}
	return s, nil
}

func (v *versionFlags) snapshotIn(ctx context.Context, b objstore.Bucket, path string) (*delta.Snapshot, error) {
	if v.version >= 0 && v.asOf == "" {
		return delta.OpenAt(ctx, b, path, v.version)
	}
	t, err := delta.Open(ctx, b, path)
	if err != nil {
		return nil, err
	}
	return v.snapshot(ctx, t)
}

func (v *versionFlags) snapshot(ctx context.Context, t *delta.Table) (*delta.Snapshot, error) {
	switch {
	case v.asOf != "" && v.version >= 0:
		return nil, usagef("--version and --as-of cannot be combined")
	case v.asOf != "":
		at, err := usertime.Parse(v.asOf)
		if err != nil {
			return nil, usagef("--as-of %v", err)
		}
		return t.SnapshotAsOf(ctx, at)
	case v.version >= 0:
		return t.SnapshotAt(ctx, v.version)
	}

	return t.Snapshot(ctx)
}

func (a *app) tableInfo() *cobra.Command {
	var v versionFlags
	var txns bool
	c := &cobra.Command{
		Use:     "info TABLE",
		Short:   "Describe a table: schema, size, features, progress",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice table info orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := v.open(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if v.version >= 0 || v.asOf != "" { // the node's time is that of the newest version
				a.named = lakeTable{}
			}
			return a.printInfo(cmd.Context(), s, txns)
		},
	}

	v.add(c)
	c.Flags().BoolVar(&txns, "progress", true, "show the progress that writers have recorded (txn)")
	return c
}

func (a *app) printInfo(ctx context.Context, s *delta.Snapshot, txns bool) error {
	info := struct {
		delta.Description
		Oldest oldestVersion `json:"oldest_readable"`
		// CompleteAsOf is known only for a table that a node has found by its name.
		CompleteAsOf time.Time `json:"complete_as_of,omitzero"`
	}{delta.Describe(s), findOldestVersion(ctx, s.Table()), a.named.completeAsOf()}

	if txns {
		info.Progress = map[string]int64{}
		for x := range s.Txns() {
			info.Progress[x.AppID] = x.Version
		}
	}

	if a.output == "json" {
		return a.json(info)
	}

	lines := [][]string{
		{"table", info.URL},
		{"version", fmt.Sprintf("%d, committed %s", info.Version, timeText(info.Committed))},
		{"oldest readable", info.Oldest.text()},
		{"rows", rowsText(info.Rows, info.RowsExact)},
		{"files", fmt.Sprintf("%s, %s, %s of them with deletion vectors", countText(int64(info.Files)), bytesText(info.Bytes),
			countText(info.DeletionVectors))},
		{"protocol", fmt.Sprintf("reader %d, writer %d%s", info.MinReader, info.MinWriter, featureText(info.WriterFeatures))},
	}
	if a.named.Connector != "" {
		lines = slices.Insert(lines, 2, []string{"complete as of", completeText(info.CompleteAsOf)})
	}

	if len(info.PartitionColumns) > 0 {
		lines = append(lines, []string{"partitions", strings.Join(info.PartitionColumns, ", ")})
	}

	for _, k := range slices.Sorted(maps.Keys(info.Configuration)) {
		lines = append(lines, []string{"property", k + " = " + info.Configuration[k]})
	}
	if err := a.columns(nil, lines); err != nil {
		return err
	}

	fmt.Fprintln(a.Out)
	var cols [][]string
	for _, c := range info.Columns {
		null := ""
		if !c.Nullable {
			null = "not null"
		}
		cols = append(cols, []string{c.Name, c.Type, null})
	}

	if err := a.columns([]string{"COLUMN", "TYPE", ""}, cols); err != nil {
		return err
	}

	if len(info.Progress) > 0 {
		fmt.Fprintln(a.Out)
		var p [][]string
		for _, k := range slices.Sorted(maps.Keys(info.Progress)) {
			p = append(p, []string{k, strconv.FormatInt(info.Progress[k], 10)})
		}
		return a.columns([]string{"PROGRESS OF", "NEXT"}, p)
	}

	return nil
}

func featureText(f []string) string {
	if len(f) == 0 {
		return ""
	}
	return " (" + strings.Join(f, ", ") + ")"
}

func (a *app) tableHistory() *cobra.Command {
	var limit int
	c := &cobra.Command{
		Use:     "history TABLE",
		Short:   "List the commits of a table, newest first",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice table history orders --limit 5",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			t, err := openTable(ctx, args[0])
			if err != nil {
				return err
			}
			list, err := t.History(ctx, limit)
			if err != nil {
				return tableError(args[0], err)
			}

			rows := make([]delta.CommitLine, 0, len(list))
			for _, h := range list {
				rows = append(rows, h.Line())
			}
			if a.output == "json" {
				return a.json(rows)
			}

			var lines [][]string
			for _, r := range rows {
				lines = append(lines, []string{strconv.FormatInt(r.Version, 10), timeText(r.Committed), r.Operation,
					fmt.Sprintf("+%d", r.Added), fmt.Sprintf("-%d", r.Removed), countText(r.Rows), r.Engine,
					r.Parameters[admin.ParamSchemaChanges]})
			}

			return a.columns([]string{"VERSION", "COMMITTED", "OPERATION", "FILES", "", "ROWS", "WRITTEN BY", "SCHEMA"}, lines)
		},
	}

	c.Flags().IntVarP(&limit, "limit", "n", 20, "maximum number of commits; 0: all")
	return c
}
