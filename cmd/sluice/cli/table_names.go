package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql"
)

func (a *app) lakeFlag(c *cobra.Command) {
	c.PersistentFlags().StringVar(&a.lake, "lake", "",
		"path or URL of the lake that has the named tables (default $SLUICE_LAKE_URL, or the node's)")
}

// givenLake returns the lake in which names are looked up, or "" for the node's. Flags come before the environment.
func (a *app) givenLake() string {
	if a.lake != "" || a.url != "" {
		return a.lake
	}
	return lookup(a.environ, "SLUICE_LAKE_URL")
}

// inside returns the path or URL of a table in a lake.
func inside(lake, path string) string {
	root, query, found := strings.Cut(lake, "?")
	if found {
		query = "?" + query
	}
	return strings.TrimRight(root, "/") + "/" + path + query
}

// tableFinder finds tables by their names.
type tableFinder struct {
	a    *app
	lake string // "": ask the node
	// kinds are those that a name means if tables of several kinds have it; nil: silver, gold and events.
	kinds []string
	// isForQuery makes errors spell the names of tables as SQL does.
	isForQuery bool

	tables []lakeTable
}

// all returns the tables of the lake, or those of the node's connectors.
func (f *tableFinder) all(ctx context.Context) (_ []lakeTable, err error) {
	if f.tables != nil {
		return f.tables, nil
	}
	if f.lake == "" {
		err = f.a.get(ctx, "/sluice/v1/tables", &f.tables)
		return f.tables, err
	}

	paths, err := tablesBelow(ctx, f.lake)
	for _, p := range paths {
		folder, _, _ := strings.Cut(p, "/")
		f.tables = append(f.tables, lakeTable{Path: p, Lake: f.lake, Kind: folder})
	}
	return f.tables, err
}

// candidates returns at least the tables that a name may mean. A node would take long to read all of its tables.
func (f *tableFinder) candidates(ctx context.Context, name string) (tables []lakeTable, err error) {
	if f.tables != nil || f.lake != "" {
		return f.all(ctx)
	}
	err = f.a.get(ctx, candidatesPath(name), &tables)
	return tables, err
}

// candidatesPath returns the request for the tables that a name, path or URL may mean. All names of a table end with the same word.
func candidatesPath(name string) string {
	name = strings.TrimSuffix(name, "/")
	lastWord := name[strings.LastIndexAny(name, "./_")+1:]
	return "/sluice/v1/tables?suffix=" + url.QueryEscape(lastWord)
}

// unknownTable returns the error for a name that no table has.
func (f *tableFinder) unknownTable(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, suggestionTimeout)
	defer cancel()

	connector, path := f.futureWriter(ctx, name)
	status := "`" + notice.Command("sluice", "connector", "status", connector) + "`"
	if path != "" {
		return noTableError{error: fmt.Errorf("the table %s does not exist yet, because the connector %s has not committed a row to it. "+
			"Try again in a moment, or run %s to see whether its input is empty or waiting", path, connector, status)}
	}

	if whole := f.abandonedTable(ctx, name); whole != "" {
		return noTableError{error: fmt.Errorf("there is no table %q that a connector writes; for the abandoned one, specify %s", name, whole)}
	}

	tables, err := f.all(ctx)
	if err != nil {
		return noTableError{error: fmt.Errorf("there is no table %q; `sluice table list` shows the tables", name)}
	}

	var names []string
	for _, t := range tables {
		names = append(names, sql.ShortNames(t.Path)...)
	}

	err = unknownName("table", name, names, "`sluice table list` shows them")
	meant := nearest(name, names)
	if connector != "" && meant == "" {
		err = fmt.Errorf("there is no table %q yet, but the connector %s may still create it. Try again in a moment, or run %s to see what "+
			"it waits for", name, connector, status)
	}
	return noTableError{err, meant}
}

// abandonedTable returns the whole name of an abandoned table with a short name, or "". It ignores errors, since the result only improves a
// message.
func (f *tableFinder) abandonedTable(ctx context.Context, name string) string {
	var tables []lakeTable
	if f.lake != "" || f.a.get(ctx, candidatesPath(name)+"&abandoned=true", &tables) != nil {
		return ""
	}

	for _, t := range tables {
		if f.likely(t) && slices.Contains(sql.ShortNames(t.Path), name) {
			return f.wholeName(t)
		}
	}
	return ""
}

// wholeName returns a table's name as the user must write it.
func (f *tableFinder) wholeName(t lakeTable) string {
	if f.isForQuery {
		return sql.NameOf(t.Path)
	}
	return t.Path
}

// futureWriter returns the connector that has a task for a missing table, and the table's path. Otherwise it returns only a connector
// that does not know its tables yet, if there is one. It ignores errors, since the result only improves a message.
func (f *tableFinder) futureWriter(ctx context.Context, name string) (connector, path string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	var all []overview
	if f.lake != "" || f.a.get(ctx, "/sluice/v1/connectors", &all) != nil {
		return "", ""
	}

	isName := func(short string) bool { return strings.EqualFold(short, name) }
	for _, c := range all {
		var tasks []live.Task
		if f.a.get(ctx, "/sluice/v1"+connectorPath(c.Name, "/tasks"), &tasks) != nil {
			continue
		}
		if len(tasks) == 0 && c.State != string(cluster.Stopped) && c.State != string(cluster.Failed) {
			connector = c.Name
		}

		for _, t := range tasks {
			if t.Kind == "table" && slices.ContainsFunc(sql.ShortNames(t.Table), isName) {
				return c.Name, t.Table
			}
			if mayBeCalled(t.Table, name) {
				connector = c.Name
			}
		}
	}

	return connector, ""
}

// suggestionTimeout limits the search for a table with a similar name.
const suggestionTimeout = 10 * time.Second

// tablesBelow returns the paths of the tables below a path or URL.
func tablesBelow(ctx context.Context, lake string) ([]string, error) {
	if err := checkLocal(lake); err != nil {
		return nil, err
	}
	b, err := stores.Open(ctx, lake)
	if err != nil {
		return nil, err
	}
	defer b.Close()

	found, _, err := delta.Find(ctx, b, "")
	return lakeformat.WithoutOffsets(found), err
}

// noTableError is the error for a name that no table has.
type noTableError struct {
	error
	meant string // a similar name, or ""
}

// find returns the only table with a name. A whole path comes before the end of another one, and the same case before another.
func (f *tableFinder) find(ctx context.Context, name string) (lakeTable, error) {
	name = strings.TrimSuffix(strings.ReplaceAll(name, `"`, ""), "/")
	tables, err := f.candidates(ctx, name)
	if err != nil {
		return lakeTable{}, err
	}

	paths := []string{name, strings.Replace(name, ".", "/", 1)}
	found := filter(tables, func(t lakeTable) bool { return slices.Contains(paths, t.Path) })
	for _, path := range slices.Compact(paths) {
		var t lakeTable // the tables of a deleted connector are not listed
		if len(found) == 0 && f.lake == "" && f.a.get(ctx, pageRoute("", path), &t) == nil {
			return t, nil
		}
	}

	isShort := len(found) == 0
	if isShort {
		found = filter(tables, func(t lakeTable) bool { return slices.Contains(sql.ShortNames(t.Path), name) })
	}
	if len(found) == 0 {
		found = filter(tables, func(t lakeTable) bool {
			return slices.ContainsFunc(sql.ShortNames(t.Path), func(n string) bool { return strings.EqualFold(n, name) })
		})
	}
	if isShort && len(found) > 0 {
		found = append(found, filter(tables, func(t lakeTable) bool { return mayBeCalled(t.Path, name) })...)
	}

	isFormerBronze := func(t lakeTable) bool { return t.Kind == "bronze" && t.Abandoned }
	if others := slices.DeleteFunc(slices.Clone(found), isFormerBronze); len(others) > 0 {
		found = others
	}
	if likely := filter(found, f.likely); len(likely) > 0 {
		found = likely
	}
	if len(found) == 1 && f.standsInForSilver(ctx, name, found[0]) {
		return lakeTable{}, fmt.Errorf("there is no silver table %q yet; `sluice status` shows whether it is waiting. To read the change "+
			"events, which are not masked, use the whole name %s", name, found[0].Path)
	}

	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return lakeTable{}, f.unknownTable(ctx, name)
	}

	var names []string
	for _, t := range found {
		names = append(names, f.wholeName(t))
		if found[0].Lake != found[len(found)-1].Lake {
			names[len(names)-1] = t.Lake + "/" + t.Path
		}
	}

	return lakeTable{}, usagef("the name %s matches %d tables; specify one in full: %s", name, len(found), someOf(names))
}

// mayBeCalled reports whether a path has variables, and can become that of a table with a short name. A node lists such paths in place of
// the tables in a lake that it cannot read.
func mayBeCalled(template, name string) bool {
	fits := func(short string) bool { return config.PathMatches(short, name) }
	return strings.Contains(template, "${") && slices.ContainsFunc(sql.ShortNames(template), fits)
}

// standsInForSilver reports whether a name has found a bronze table only because its silver table does not exist yet. The reader would
// then see the values that silver hides.
func (f *tableFinder) standsInForSilver(ctx context.Context, name string, t lakeTable) bool {
	directory, _, _ := strings.Cut(strings.ToLower(t.Path), "/")
	name = strings.ToLower(name)
	isExplicit := name == strings.ToLower(t.Path) || strings.HasPrefix(name, directory+"/") || strings.HasPrefix(name, directory+".")
	if t.Kind != "bronze" || f.likely(t) || isExplicit {
		return false
	}

	if f.lake != "" { // Without a node, only the other tables show whether the lake is meant to have silver.
		return slices.ContainsFunc(f.tables, func(other lakeTable) bool { return other.Kind == "silver" })
	}
	return t.Connector != "" && !f.hasOnlyBronze(ctx, t)
}

// hasOnlyBronze reports whether the connector of a bronze table is known to make no silver table of it.
func (f *tableFinder) hasOnlyBronze(ctx context.Context, t lakeTable) bool {
	var props map[string]string
	if f.a.get(ctx, connectorPath(t.Connector, "/config"), &props) != nil {
		return false
	}

	const key = "silver.enabled"
	enabled := props[key]
	for name, value := range props {
		topic, plain, _ := config.SplitOverride(name)
		if plain == key && slices.Contains(sql.ShortNames(t.Path), topic) {
			enabled = value
		}
	}
	return strings.EqualFold(strings.TrimSpace(enabled), "false")
}

func (f *tableFinder) likely(t lakeTable) bool {
	if f.kinds == nil {
		return t.Kind != "bronze"
	}
	return slices.Contains(f.kinds, t.Kind)
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

// errRemote is wrapped if a table of the node cannot be read from here.
var errRemote = errors.New("cannot be read from this machine")

// open opens a table that find has returned, and returns its path or URL, too.
func (f *tableFinder) open(ctx context.Context, t lakeTable) (string, *delta.Table, error) {
	if f.lake != "" {
		table, err := openTable(ctx, inside(f.lake, t.Path))
		return inside(f.lake, t.Path), table, err
	}
	var theirs struct{ ID string }
	if err := f.a.get(ctx, pageRoute(t.Lake, t.Path), &theirs); err != nil {
		return "", nil, err
	}

	lake, err := f.lakeOf(ctx, t)
	var table *delta.Table
	if err == nil {
		table, err = openTable(ctx, inside(lake, t.Path))
	}
	if err == nil && table.Cached().Metadata.ID != theirs.ID { // two machines may have the same folder
		table.Bucket().Close()
		err = errors.New("a different table exists at that location")
	}
	if err != nil {
		return "", nil, fmt.Errorf("the node's lake %s %w (%w); run the command on the node, or specify the lake with --lake",
			t.Lake, errRemote, err)
	}
	return inside(lake, t.Path), table, nil
}

// lakeOf returns the URL of a table's lake with its parameters, such as the endpoint, which lists of tables leave out.
func (f *tableFinder) lakeOf(ctx context.Context, t lakeTable) (string, error) {
	if strings.HasPrefix(t.Lake, "file://") {
		return t.Lake, nil
	}
	var props map[string]string
	if t.Connector != "" {
		if err := f.a.get(ctx, connectorPath(t.Connector, "/config"), &props); err != nil && !t.Abandoned { // its connector may be deleted
			return "", err
		}
	}

	lake, err := config.OwnLake(props), error(nil)
	if lake == "" {
		lake, err = f.a.nodeLake(ctx)
	}
	if err == nil && (lake == "" || config.HasReference(lake) || strings.Contains(lake, "[hidden]")) {
		err = errors.New("its URL has secrets")
	}
	return lake, err
}

// nodeLake returns the node's lake.url, which is the default of connectors, or "" if it has none.
func (a *app) nodeLake(ctx context.Context) (string, error) {
	var keys []struct {
		Name    string `json:"name"`
		Default string `json:"default_value"`
	}
	err := a.get(ctx, "/connector-plugins/"+config.LakehouseClass+"/config", &keys)

	for _, k := range keys {
		if k.Name == "lake.url" {
			return k.Default, nil
		}
	}

	return "", err
}

// get reads a resource of the node.
func (a *app) get(ctx context.Context, path string, into any) error {
	r, err := a.client()
	if err == nil {
		_, err = r.do(ctx, http.MethodGet, path, nil, into)
	}
	return err
}

// isPath reports whether an argument is the path or URL of a table, and not a name.
func (a *app) isPath(arg string) bool {
	if arg == "" || strings.Contains(arg, "://") || filepath.IsAbs(arg) || strings.HasPrefix(arg, ".") {
		return true
	}
	// A folder that is merely called like a table is not meant, but a longer path is, even if its log is lost.
	return a.lake == "" && (exists(filepath.Join(arg, "_delta_log")) || (strings.ContainsAny(arg, `/\`) && exists(arg)))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// beginsHere reports whether a relative path begins with a file or folder that exists.
func beginsHere(path string) bool {
	first, _, _ := strings.Cut(filepath.ToSlash(path), "/")
	return exists(first)
}

// kindsOf has the kinds of tables for the commands that do not work on all.
var kindsOf = map[string][]string{"why": {"silver"}, "erase": {"silver"}, "verify": {"bronze", "gold", "events"}}

// acceptNames makes a command that takes paths of tables accept their names, too.
func (a *app) acceptNames(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		f := &tableFinder{a: a, lake: a.givenLake(), kinds: kindsOf[c.Name()]}
		args = slices.Clone(args)
		for i, arg := range args {
			if word := placeholder(c, i); word != "TABLE" && word != "OTHER" {
				continue
			}
			if a.isPath(arg) {
				args[i] = f.withEndpoint(c.Context(), arg)
				continue
			}

			args[i], err = f.target(c.Context(), arg, c.Name() == "erase")
			if err != nil {
				return err
			}
		}

		return run(c, args)
	}
	return c
}

// endpointTimeout limits how long the node is asked for a lake's endpoint, since a command that is given a URL needs no node.
const endpointTimeout = 3 * time.Second

// withEndpoint adds the parameters of a lake on an S3-compatible service to the URL of one of its tables. Notices leave them out, and the
// bare URL means Amazon's service. Any other target is returned as it is.
func (f *tableFinder) withEndpoint(ctx context.Context, target string) string {
	variables := []string{"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"}
	isSet := slices.ContainsFunc(variables, func(name string) bool { return lookup(f.a.environ, name) != "" })
	if !strings.HasPrefix(target, "s3://") || strings.Contains(target, "?") || isSet {
		return target
	}
	lake := f.lake
	if lake == "" {
		lake = f.nodeLakeOf(ctx, target)
	}

	root, query, _ := strings.Cut(lake, "?")
	parameters, _ := url.ParseQuery(query) // opening the lake reports mistakes
	if parameters.Has("endpoint") && strings.HasPrefix(target, strings.TrimRight(root, "/")+"/") {
		return target + "?" + query
	}
	return target
}

// nodeLakeOf returns the whole URL of the lake in which the node has the table at a URL, or "".
func (f *tableFinder) nodeLakeOf(ctx context.Context, target string) string {
	ctx, cancel := context.WithTimeout(ctx, endpointTimeout)
	defer cancel()

	tables, _ := f.candidates(ctx, target) // without a node, there are none
	for _, t := range tables {
		if inside(t.Lake, t.Path) != strings.TrimSuffix(target, "/") {
			continue
		}
		if lake, err := f.lakeOf(ctx, t); err == nil {
			return lake
		}
	}

	return ""
}

// target returns the path or URL for an argument that may be a name. If the node does the work, it takes the path in the lake.
func (f *tableFinder) target(ctx context.Context, arg string, nodeWorks bool) (string, error) {
	t, err := f.find(ctx, arg)
	_, ambiguous := errors.AsType[usageError](err)
	_, silent := errors.AsType[silenceError](err)
	switch {
	case err != nil && !ambiguous && ((f.a.lake == "" && beginsHere(arg)) || (nodeWorks && strings.Contains(arg, "/"))):
		return arg, nil // the command says what is wrong with that path
	case silent:
		return "", fmt.Errorf("there is no directory %s, no --lake is given, and %w", arg, err)
	case err != nil:
		return "", err
	case t.Path == arg && nodeWorks && f.a.lake == "":
		return arg, nil
	case t.Path != arg:
		fmt.Fprintf(f.a.Err, "%s is %s\n", arg, t.Path)
	}

	f.a.named = t
	target, table, err := f.open(ctx, t)
	switch {
	case err == nil:
		table.Bucket().Close()
	case nodeWorks && f.lake == "":
		return t.Path, nil
	case f.lake != "":
		return target, nil // the command reports the damage, or repairs it
	}

	return target, err
}
