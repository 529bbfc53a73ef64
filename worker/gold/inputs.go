package gold

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
)

const wholeNameAdvice = "A short name works only if its table exists when the query is set. Set gold.query again once it does, or write " +
	`the whole name, such as silver.shop.public.orders, or silver."kinds/click" for a table in a subfolder.`

// isBare reports whether the name of an input has no directory. It was probably meant as a short name.
func isBare(input lineage.Place) bool { return !strings.Contains(input.Path, "/") }

// waitReason returns the status of a task that waits for one of its inputs.
func (g connector) waitReason(err error) string {
	if errors.Is(err, delta.ErrNotTable) && slices.ContainsFunc(g.flow().Inputs, isBare) {
		return err.Error() + ". " + wholeNameAdvice
	}
	return err.Error()
}

// missing returns a sentence for each table of the query that does not exist. planned has the paths of the tables that connectors write.
func (g connector) missing(ctx context.Context, lake objstore.Bucket, planned []string) (sentences []string) {
	var absent []lineage.Place
	var nested []string
	for _, source := range g.flow().Inputs {
		if _, err := delta.Open(ctx, lake, source.Path); errors.Is(err, delta.ErrNotTable) {
			absent = append(absent, source)
			nested = append(nested, inSubfolders(ctx, lake, source.Path)...)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	found, _ := delta.FindOutermost(ctx, lake) // they are only for a suggestion
	known := slices.Concat(nested, found, planned)

	for _, source := range absent {
		text := "The table " + sql.NameOf(source.Path) + " does not exist yet"
		switch meant := alternatives(meantBy(source, known)); {
		case meant != "" && isBare(source):
			sentences = append(sentences, text+"; did you mean "+meant+"? "+wholeNameAdvice)
		case meant != "":
			sentences = append(sentences, text+", so the connector waits for it; did you mean "+meant+"?")
		case isBare(source):
			sentences = append(sentences, text+". "+wholeNameAdvice)
		default:
			sentences = append(sentences, text+", so the connector waits for it.")
		}
	}

	return sentences
}

// inSubfolders returns the tables whose paths have slashes for the first dots of a path, such as silver/kinds/click for silver/kinds.click.
func inSubfolders(ctx context.Context, lake objstore.Bucket, path string) (tables []string) {
	for strings.Contains(path, ".") {
		path = strings.Replace(path, ".", "/", 1)
		if _, err := delta.Open(ctx, lake, path); err == nil {
			tables = append(tables, path)
		}
	}
	return tables
}

// findTimeout limits the search of the lake for a suggestion. It takes a request for each table, which is too slow in a large lake.
const findTimeout = 2 * time.Second

// plannedTables returns the paths of the tables that have a task of their own in the connector's lake. They may not exist yet.
func (g connector) plannedTables(coord class.Cluster) (paths []string) {
	for _, c := range coord.Connectors() {
		if c.Name == g.Name || cmp.Or(c.Config["lake.url"], g.defaults.LakeURL) != g.LakeURL {
			continue
		}

		tasks, _ := coord.Tasks(c.Name) // it may just have been deleted
		for _, task := range tasks {
			if task.ID.Kind == cluster.TableTask && !layout.TaskHasManyTables(task.ID) {
				paths = append(paths, task.ID.Table)
			}
		}
	}

	return paths
}

// meantBy returns the known paths that a missing input probably stands for.
func meantBy(input lineage.Place, known []string) []string {
	const mostEdits = 2
	if slices.Contains(known, input.Path) {
		return nil
	}
	if meant := spelling.Nearest(input.Path, known, mostEdits); meant != "" {
		return []string{meant}
	}

	byName := map[string][]string{}
	lastName := func(path string) string { return path[strings.LastIndexAny(path, "/.")+1:] }
	for _, path := range known {
		if !strings.HasPrefix(path, "bronze/") {
			byName[lastName(path)] = append(byName[lastName(path)], path)
		}
	}

	name := lastName(input.Path)
	if isBare(input) && byName[name] == nil {
		name = spelling.Nearest(name, slices.Sorted(maps.Keys(byName)), min(mostEdits, len(name)/3))
	}
	return byName[name]
}

// alternatives joins the names of the first different tables among some paths.
func alternatives(paths []string) string {
	const most = 8
	paths = slices.Compact(slices.Sorted(slices.Values(paths)))

	var names []string
	for _, path := range paths[:min(len(paths), most)] {
		names = append(names, sql.NameOf(path))
	}
	return strings.Join(names, " or ")
}
