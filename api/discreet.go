package api

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/console"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/text/jsontext"
)

// deadLetters is the table that has the records of which traces speak.
const deadLetters = "bronze/_dead_letters"

// withheld replaces a text that may quote a row.
const withheld = "[hidden: it may quote rows; an operator sees it]"

// anybodyKey marks a context whose answer is shared by all readers.
type anybodyKey struct{}

// operates reports whether the caller may change connectors, and so knows their secrets and can get at their rows.
func (s *Server) operates(ctx context.Context) bool {
	return s.access.Can(callerOf(ctx), access.Operate) == nil
}

// seesRows reports whether the caller may see the texts in which the tasks of a connector quote their input.
func (s *Server) seesRows(ctx context.Context, c cluster.Connector) bool {
	if ctx.Value(anybodyKey{}) != nil {
		return false
	}
	if s.operates(ctx) {
		return true
	}

	tables, err := s.Registry.Reads(c.Config)
	if err != nil {
		return false
	}
	if len(tables) == 0 {
		tables = []string{deadLetters}
	}
	return !slices.ContainsFunc(tables, func(t string) bool { return s.access.Reads(callerOf(ctx), t) != nil })
}

func (s *Server) seesAllRows(ctx context.Context) bool {
	return s.operates(ctx) ||
		!slices.ContainsFunc(s.Cluster.Connectors(), func(c cluster.Connector) bool { return !s.seesRows(ctx, c) })
}

// harmless matches the beginnings of traces that have no values. Any error may have one, so all other text is withheld.
var harmless = regexp.MustCompile(`^(?:` + cluster.TraceNoInput + `.*|` + phrase.WaitingForTable + `.*|` + cluster.TraceBehind + `.*|` +
	cluster.TraceStalled + `(?:` + phrase.NoProgressSince + ` \S+ )?|` + phrase.WaitingToRetry + `: |` +
	phrase.OnlyLetters + `: |` + phrase.MostlyLetters + `: )?(?:record [\w.-]+ ` + phrase.StopsAtLetter + `: )?`)

// withoutRows returns what everybody may see of a task's trace.
func withoutRows(trace string) string {
	start := harmless.FindString(trace)
	if start == trace {
		return trace
	}
	return start + withheld
}

// statusFor returns the status of a connector as the caller may see it.
func (s *Server) statusFor(ctx context.Context, c cluster.Connector) (cluster.ConnectorStatus, error) {
	st, err := s.Cluster.Status(c.Name)
	if err != nil || s.seesRows(ctx, c) {
		return st, err
	}
	st.Tasks = slices.Clone(st.Tasks)
	for i := range st.Tasks {
		st.Tasks[i].Trace = withoutRows(st.Tasks[i].Trace)
	}
	return st, nil
}

// tasksFor describes the tasks of a connector as the caller may see them.
func (s *Server) tasksFor(ctx context.Context, c cluster.Connector, figures map[cluster.TaskID]*taskFigures) []ownTask {
	tasks := s.describe(c, figures)
	if s.seesRows(ctx, c) {
		return tasks
	}

	for i, t := range tasks {
		tasks[i].Trace = withoutRows(t.Trace)
		if t.Figures != nil && t.Figures.Reason != "" {
			t.Figures.Reason = withheld
		}
	}

	return tasks
}

// statsFor returns the figures of this node as the caller may see them.
func (s *Server) statsFor(ctx context.Context) (answer, error) {
	if s.seesAllRows(ctx) {
		return ok(s.Stats())
	}
	text, err := jsontext.MarshalReadable(s.Stats())
	if err != nil {
		return answer{}, err
	}

	var stats any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&stats); err != nil {
		return answer{}, err
	}
	withholdTraces(stats)
	return ok(stats)
}

func withholdTraces(v any) {
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			withholdTraces(e)
		}
	case map[string]any:
		for name, e := range v {
			if text, ok := e.(string); ok && (name == "Trace" || name == "Trouble") {
				v[name] = withoutRows(text)
			}
			withholdTraces(e)
		}
	}
}

// boards serves the board of the console. Its viewers share their entries, so those who may not see all traces have one of their own.
func (s *Server) boards() http.Handler {
	full := &console.Board{Look: s.entries}
	plain := &console.Board{Look: func(ctx context.Context) []console.Entry {
		return s.entries(context.WithValue(ctx, anybodyKey{}, true))
	}}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.seesAllRows(r.Context()) {
			full.ServeHTTP(w, r)
			return
		}
		plain.ServeHTTP(w, r)
	})
}

// secretLakes returns the lakes that connectors name by a reference, unless the caller is an operator: for each lake.url as it was
// submitted, the URL by which its tables are listed.
func (s *Server) secretLakes(ctx context.Context) map[string]string {
	if s.Cluster == nil || s.operates(ctx) {
		return nil
	}

	lakes := map[string]string{}
	for _, c := range s.Cluster.Connectors() {
		given := config.OwnLake(c.Config)
		if shown := config.Hide("lake.url", given); config.HasReference(given) && lakes[shown] == "" {
			resolved, err := s.Defaults.Secrets.Resolve(given)
			isLake := given == c.Config["lake.url"] || strings.Contains(resolved, "://") // a catalog's warehouse may be only a name
			if err == nil && resolved != "" && isLake {
				lakes[shown] = lakeName(resolved)
			}
		}
	}

	return lakes
}

// lakeName returns the URL of a lake as its store names it: decoded, and without parameters.
func lakeName(text string) string {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.Scheme == "" {
		return text
	}
	if u.Scheme == "file" {
		u.Path = path.Clean(u.Path)
	}
	return u.Scheme + "://" + u.Host + strings.TrimSuffix(u.Path, "/")
}

// withoutLakes returns a text in which references stand for their lakes. spell returns a name as the text would have it.
func withoutLakes(text string, lakes map[string]string, spell func(string) string) string {
	var pairs []string // one lake may be a folder of another, so the longest is the first
	for _, shown := range slices.SortedFunc(maps.Keys(lakes), func(a, b string) int { return len(lakes[b]) - len(lakes[a]) }) {
		pairs = append(pairs, spell(lakes[shown]), spell(shown))
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

func inJSON(s string) string {
	b, _ := jsontext.MarshalReadable(s) // a text always encodes
	return string(b[1 : len(b)-1])
}
