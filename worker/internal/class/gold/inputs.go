package gold

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/sql"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/lineage"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/spelling"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/silver"
)

const kindColumnLost = "column-lost"

// lostEvery is the number of intervals between two looks for lost columns. Each reads the state of the sources that have changed.
const lostEvery = 10

// noteLostColumns keeps a notice for each column that the query uses and that the database behind a silver table no longer has.
// Silver keeps such a column with NULLs, so the query still runs. checked has the versions that have been examined, by path.
func noteLostColumns(ctx context.Context, t *class.Task, k *gold.Keeper, checked map[string]int64) {
	notice.ClearIf(t.Notices, kindColumnLost, func(key notice.Key) bool { return !k.Uses(key.Table, key.Subject) })
	for _, s := range k.Inputs() {
		path := s.Table().Path()
		if was, ok := checked[path]; ok && was == s.Version {
			continue
		}

		lost, err := silver.LostColumns(ctx, s)
		if err != nil { // a newer state may have replaced this one
			t.Log.Debug("cannot read the state of a source; retrying later", "table", path, "error", err)
			continue
		}
		checked[path] = s.Version

		var open []notice.Notice
		for _, column := range lost {
			if !k.Uses(path, column) {
				continue
			}

			open = append(open, notice.Notice{
				Key: notice.Key{Kind: kindColumnLost, Table: path, Subject: column},
				Text: fmt.Sprintf("The query uses the column %s of %s, which its source has dropped or renamed. Rows that have changed since "+
					"then have NULL in it, so this table and those that read it may be wrong. Change gold.query, or restore the column.", column, path),
				Repair: "# if NULL is right for these rows:\n# " +
					notice.Command("sluice", "connector", "notices", k.Connector, "--dismiss", kindColumnLost, "--table", path),
			})
		}

		notice.Sync(t.Notices, notice.OfTable(path, kindColumnLost), open...)
	}
}

const wholeNameAdvice = "A short name works only if its table exists when the query is set, so write the whole name in gold.query, such " +
	"as silver.shop.public.orders."

// isBare reports whether the name of an input has no directory. It was probably meant as a short name.
func isBare(input lineage.Place) bool { return !strings.Contains(input.Path, "/") }

// waitReason returns the status of a task that waits for one of its inputs.
func (g connector) waitReason(err error) string {
	if errors.Is(err, delta.ErrNotTable) && slices.ContainsFunc(g.flow().Inputs, isBare) {
		return err.Error() + ". " + wholeNameAdvice
	}
	return err.Error()
}

// missing returns a sentence for each table of the query that does not exist.
func (g connector) missing(ctx context.Context, lake store.Bucket) (sentences []string) {
	var known []string
	for _, source := range g.flow().Inputs {
		if _, err := delta.Open(ctx, lake, source.Path); !errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if known == nil {
			known, _ = delta.FindOutermost(ctx, lake) // they are only for a suggestion
		}

		meant, name := spelling.Nearest(source.Path, known, 2), source.Path[strings.LastIndexAny(source.Path, "/.")+1:]
		for _, path := range known {
			if meant == "" && !strings.HasPrefix(path, "bronze/") && path[strings.LastIndexAny(path, "/.")+1:] == name {
				meant = path
			}
		}

		text := "The table " + sql.NameOf(source.Path) + " does not exist yet"
		switch {
		case meant != "" && isBare(source):
			sentences = append(sentences, text+"; did you mean "+sql.NameOf(meant)+"? "+wholeNameAdvice)
		case meant != "":
			sentences = append(sentences, text+", so the connector waits for it; did you mean "+sql.NameOf(meant)+"?")
		case isBare(source):
			sentences = append(sentences, text+". "+wholeNameAdvice)
		default:
			sentences = append(sentences, text+", so the connector waits for it.")
		}
	}

	return sentences
}
