package node

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"sluice.io/sluice/api"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/eventtable"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
)

// historyShown is the number of commits on a table's page.
const historyShown = 30

// Partitions implements api.Lake.
func (l *lakePort) Partitions(ctx context.Context, c ownership.Connector) ([]api.Partition, error) {
	if config.IsGold(c.Config) || config.IsEventStore(c.Config) {
		return nil, nil // they read tables, and a topic of their own
	}
	s, err := config.Parse(withName(c), l.defaults)
	if err != nil {
		return nil, ownership.Errorf(ownership.ErrInvalid, "%w", err)
	}
	tables, err := l.bronzeOf(ctx, c)
	if err != nil {
		return nil, err
	}
	topics, err := l.topicsOf(ctx, c, s)
	if err != nil {
		return nil, err
	}
	cl, down := l.clients.get(ctx, s)
	var out []api.Partition
	for _, topic := range slices.Sorted(slices.Values(topics)) {
		next := map[int32]int64{}
		if snap := tables[topic]; snap != nil {
			next = bronze.Offsets(snap, c.Name, topic)
		}
		ends, err := map[int32]kafka.Offsets(nil), down
		if err == nil {
			ends, err = endsOf(ctx, cl, topic)
		}
		out = append(out, partitionsOf(topic, next, ends, err)...)
	}
	return out, nil
}

func endsOf(ctx context.Context, cl *kafka.Client, topic string) (map[int32]kafka.Offsets, error) {
	have, err := cl.Topics(ctx, topic)
	if err != nil || len(have) == 0 {
		return nil, err
	}
	var parts []int32
	for p := range have[0].Partitions {
		parts = append(parts, p)
	}
	return cl.Offsets(ctx, topic, parts...)
}

// partitionsOf combines the progress in bronze with the offsets in Kafka.
func partitionsOf(topic string, next map[int32]int64, ends map[int32]kafka.Offsets, problem error) []api.Partition {
	var out []api.Partition
	count := int32(0)
	for p := range next {
		count = max(count, p+1)
	}
	for p := range ends {
		count = max(count, p+1)
	}
	for p := range count {
		o := api.Partition{Topic: topic, Partition: p}
		if n, read := next[p]; read {
			o.Next = &n
		}
		if end, known := ends[p]; known {
			o.Start, o.End = end.Start, end.End
			from := end.Start
			if o.Next != nil {
				from = max(from, *o.Next)
			}
			o.Lag = max(0, end.End-from)
		} else if o.Problem = "the broker does not have this partition"; problem != nil {
			o.Problem = problem.Error()
		}
		out = append(out, o)
	}
	return out
}

// lakeOf opens the lake that a connector writes to.
func (l *lakePort) lakeOf(ctx context.Context, c ownership.Connector) (store.Bucket, error) {
	url := ""
	switch {
	case config.IsGold(c.Config):
		g, err := config.ParseGold(withName(c), l.defaults)
		if err != nil {
			return nil, ownership.Errorf(ownership.ErrInvalid, "%w", err)
		}
		url = g.LakeURL
	case config.IsEventStore(c.Config):
		s, err := config.ParseEventStore(withName(c), l.defaults)
		if err != nil {
			return nil, ownership.Errorf(ownership.ErrInvalid, "%w", err)
		}
		url = s.LakeURL
	default:
		s, err := config.Parse(withName(c), l.defaults)
		if err != nil {
			return nil, ownership.Errorf(ownership.ErrInvalid, "%w", err)
		}
		url = s.LakeURL
	}
	return l.lakes.get(ctx, url)
}

// named opens a lake by the URL that people see. Only the lakes of the node and of connectors can be opened.
func (l *lakePort) named(ctx context.Context, url string) (b store.Bucket, own bool, err error) {
	if l.defaults.LakeURL != "" {
		b, err := l.lakes.get(ctx, l.defaults.LakeURL)
		if err == nil && (url == "" || b.URL() == url) {
			return b, true, nil
		}
		if url == "" {
			return nil, true, err
		}
	}
	for _, c := range l.coord.Connectors() {
		if b, err := l.lakeOf(ctx, c); err == nil && b.URL() == url {
			return b, false, nil
		}
	}
	if url == "" {
		return nil, false, ownership.Errorf(ownership.ErrNotFound, "%w; name one that a connector writes to: ?lake=…", errNoLake)
	}
	return nil, false, ownership.Errorf(ownership.ErrNotFound, "no connector writes to a lake %s", url)
}

// Page implements api.Lake.
func (l *lakePort) Page(ctx context.Context, lake, path string) (api.TablePage, error) {
	page := api.TablePage{Path: strings.Trim(path, "/")}
	b, own, err := l.named(ctx, lake)
	if err != nil {
		return page, err
	}
	if !fs.ValidPath(page.Path) {
		return page, ownership.Errorf(ownership.ErrInvalid, "%q is not a table path, such as silver/orders", path)
	}
	t, err := delta.Open(ctx, b, page.Path)
	if errors.Is(err, delta.ErrNotTable) {
		return page, ownership.Errorf(ownership.ErrNotFound, "there is no table %s in %s", page.Path, b.URL())
	}
	if err != nil {
		return page, err
	}
	s := t.Cached()
	page.Lake, page.Description = b.URL(), delta.Describe(s)
	page.Kind, page.Connector = l.kindOf(s, page.Path)
	if own {
		page.Query = queryName(page.Path)
	}
	history, err := t.History(ctx, historyShown)
	if err != nil {
		return page, err
	}
	page.History = make([]delta.CommitLine, 0, len(history))
	for _, h := range history {
		page.History = append(page.History, h.Line())
	}
	if page.Kind == "silver" {
		page.Anew, err = worker.MadeSoFar(ctx, b, page.Path)
	}
	return page, err
}

// kindOf returns the kind of a table, and the connector that writes it.
func (l *lakePort) kindOf(s *delta.Snapshot, path string) (kind, connector string) {
	if writer, ok := gold.Writer(s); ok {
		return "gold", writer
	}
	for x := range s.Txns() {
		if parts := strings.Split(x.AppID, "/"); len(parts) > 2 && parts[0] == "sluice" {
			connector = parts[1]
		}
	}
	switch _, err := silver.Writers(s); {
	case path == deadletter.Path:
		return "dead-letters", ""
	case err == nil:
		return "silver", connector
	}
	if eventtable.Is(s) {
		return "events", connector
	}
	return "bronze", connector
}

// queryName writes a path as SQL names the table: silver."shop.public.orders".
func queryName(path string) string {
	folder, rest, ok := strings.Cut(path, "/")
	quote := func(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
	if !ok {
		return quote(folder)
	}
	if strings.Trim(folder, "abcdefghijklmnopqrstuvwxyz_") != "" {
		folder = quote(folder)
	}
	return folder + "." + quote(rest)
}
