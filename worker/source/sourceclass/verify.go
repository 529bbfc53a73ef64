package sourceclass

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/source"
	"sluice.io/sluice/worker/source/reverify"
)

// startVerify queues a comparison of some tables, or of all.
func (r *run) startVerify(names []string, connectors []cluster.Connector) (capture.Comparison, error) {
	st := r.loop.Status()
	if st.Phase == "starting" {
		return capture.Comparison{}, cluster.Errorf(cluster.ErrConflict, "the source has not started reading: `sluice connector status %s` "+
			"shows what it is waiting for", r.Options.Name)
	}

	var tables []capture.TableStatus
	for _, name := range names {
		if !slices.ContainsFunc(st.Tables, func(t capture.TableStatus) bool { return t.Name == name }) {
			return capture.Comparison{}, class.Invalidf("connector %s does not read the table %s: write SCHEMA.TABLE as "+
				"`sluice connector status %[1]s` shows it", r.Options.Name, name)
		}
	}

	for _, t := range st.Tables {
		if (len(names) == 0 && t.State != "gone") || slices.Contains(names, t.Name) {
			tables = append(tables, t)
		}
	}

	if len(tables) == 0 {
		return capture.Comparison{}, class.Invalidf("connector %s does not read any table: check its include and exclude lists",
			r.Options.Name)
	}
	sinks := r.sinksOf(connectors)
	return r.requests.Add(len(tables), func(ctx context.Context, i int) []capture.Verdict { return r.verifyTable(ctx, tables[i], sinks) })
}

// sinksOf returns those of the connectors that are sinks.
func (c *connector) sinksOf(connectors []cluster.Connector) (sinks []*config.Sink) {
	for _, other := range connectors {
		if s, err := config.Parse(other.Named().Config, c.defaults); err == nil {
			sinks = append(sinks, s)
		}
	}
	return sinks
}

// unreadableSinks returns the names of the sinks that sinksOf leaves out because they cannot be parsed, and that may hide columns.
func (c *connector) unreadableSinks(connectors []cluster.Connector) (names []string) {
	for _, other := range connectors {
		if !hiding.Mentioned(other.Config) {
			continue
		}

		plugin := config.NewRegistry("").Connector(other.Config["connector.class"])
		if plugin == nil || plugin.RunsAs() != config.LakehouseClass {
			continue
		}
		if _, err := config.Parse(other.Named().Config, c.defaults); err != nil {
			names = append(names, other.Name)
		}
	}

	return names
}

// verifyTable compares a table with its silver table in each sink that has one.
func (r *run) verifyTable(ctx context.Context, t capture.TableStatus, sinks []*config.Sink) (out []capture.Verdict) {
	if t.State == "skipped" {
		return []capture.Verdict{{Table: t.Name, Error: "the source does not read it: " + r.Scrub(t.Reason)}}
	}

	for _, s := range sinks {
		if !reverify.Merges(s, t) {
			continue
		}
		verdict, err := r.compare(ctx, t, s)
		if err != nil {
			verdict = capture.Verdict{Table: t.Name, Error: err.Error()}
		} else {
			r.schedule.Record(ctx, s, t, verdict)
		}

		verdict.Error = r.Scrub(verdict.Error)
		out = append(out, verdict)
	}

	if out == nil {
		return []capture.Verdict{{Table: t.Name, Error: "no connector of this cluster merges the topic " + t.Topic + " into a silver table"}}
	}
	return out
}

// compare compares a table with its silver table in one sink. It waits for a pending repair as it does for a copy.
func (r *run) compare(ctx context.Context, t capture.TableStatus, s *config.Sink) (capture.Verdict, error) {
	to, err := r.silver(ctx, t, s)
	if err != nil {
		return capture.Verdict{}, err
	}
	verdict, err := r.loop.Verify(ctx, t.Name, to)
	if err != nil || verdict.Equal() || !reverify.IsPending(r.loop.Status(), t.Name) {
		return verdict, err
	}

	result, err := background{r}.RepairRows(ctx, t)
	if err != nil || result.Obstacle != "" {
		return verdict, err
	}
	return r.loop.Verify(ctx, t.Name, to)
}

// silver returns what a comparison needs of a sink.
func (r *run) silver(ctx context.Context, t capture.TableStatus, s *config.Sink) (source.Silver, error) {
	lake, err := r.task.Host.Lake(ctx, s.LakeURL)
	if err != nil {
		return source.Silver{}, err
	}
	decoder, err := r.task.Host.Decoder(s.For(t.Topic))
	return source.Silver{Sink: s, Lake: lake, Decoder: decoder}, err
}
