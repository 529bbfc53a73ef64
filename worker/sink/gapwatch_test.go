package sink

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/idle"
)

// A source of Sluice is asked for one snapshot for each gap, however often the sink's task starts.
func TestGapAsksItsSourceForASnapshot(t *testing.T) {
	const topic = "shop.public.order_lines"
	for _, c := range []struct {
		name   string
		source map[string]string
		states []string // of the table, one for each question and the last for all further ones; "": the source does not answer
		want   []string
	}{
		{"a source that runs", map[string]string{"topic.prefix": "shop"}, []string{"streaming"}, []string{"public.order lines"}},
		{"a source that starts late", map[string]string{"topic.prefix": "shop"}, []string{"", "", "streaming"}, []string{"public.order lines"}},
		{"a source that is copying the table", map[string]string{"topic.prefix": "shop"}, []string{"copying"}, nil},
		{"a source that must not copy", map[string]string{"topic.prefix": "shop", "snapshot.mode": "no_data"}, []string{"streaming"}, nil},
		{"the source of other topics", map[string]string{"topic.prefix": "sh"}, []string{"streaming"}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := watchOfAGap(t, topic)
				w.Connectors = func() []cluster.Connector { return []cluster.Connector{{Name: "db", Config: c.source}} }
				var copied []string
				questions := 0
				w.AskSource = func(_ context.Context, _ cluster.Connector, op string, tables []string) (json.RawMessage, error) {
					if op == "snapshot" {
						copied = append(copied, tables...)
						return nil, nil
					}

					state := c.states[min(questions, len(c.states)-1)]
					questions++
					if state == "" {
						return nil, errors.New("the task does not run")
					}
					return json.Marshal(capture.Status{Tables: []capture.TableStatus{{Name: "public.other", Topic: "shop.public.other"},
						{Name: "public.order lines", Topic: topic, State: state}}})
				}

				for range 2 {
					run := w
					polls, _ := new(idle.Scheduler).NewGroup(t.Context())
					run.Start(polls)
					time.Sleep(time.Minute)
					if err := polls.Close(); err != nil {
						t.Fatal(err)
					}
				}

				if !slices.Equal(copied, c.want) {
					t.Errorf("snapshots were requested of %q, want %q", copied, c.want)
				}
				if len(w.Notices.Keys(kindGap)) != 1 {
					t.Error("the gap has no notice, although no snapshot has arrived")
				}
			})
		})
	}
}

// watchOfAGap returns the watch of a bronze table that has a gap and no records.
func watchOfAGap(t *testing.T, topic string) GapWatch {
	t.Helper()
	dir := t.TempDir()
	url := "file://" + dir
	cfg, err := config.Parse(map[string]string{"name": "lake", "connector.class": config.LakehouseClass, "topics": topic},
		config.Defaults{LakeURL: url})
	if err != nil {
		t.Fatal(err)
	}

	lake, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = lake.Close() })
	tables := tableio.NewTables(nil)
	table, err := tables.OpenOrCreate(t.Context(), lake, cfg.BronzeTable(topic), bronze.TableOptions(topic))
	if err != nil {
		t.Fatal(err)
	}

	steps := bronze.Gap{Topic: topic, End: 3}.Steps(table.Cached(), time.Now())
	if _, err := tables.Append(t.Context(), table, tableio.Append{Steps: steps, Info: delta.CommitInfo{Operation: "RECORD GAP"}}); err != nil {
		t.Fatal(err)
	}

	return GapWatch{
		Config:     cfg,
		Topic:      topic,
		Lake:       lake,
		Tables:     tables,
		Notices:    &notice.List{},
		Interval:   time.Second,
		NewDecoder: func() (connectors.Decoder, error) { return nil, nil },
		Log:        slog.New(slog.DiscardHandler),
	}
}

func TestASilentSourceIsAskedAgainAfterAPauseAndNeverForAnAppendedTopic(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		w, questions := watchOfAGap(t, "shop.public.orders"), 0
		w.Connectors = func() []cluster.Connector {
			return []cluster.Connector{{Name: "db", Config: settingsIn("topic.prefix=shop")}}
		}
		expect.Equal(t, w.requestSnapshot(t.Context()), false, "no way to ask")

		w.AskSource = func(context.Context, cluster.Connector, string, []string) (json.RawMessage, error) {
			questions++
			return nil, errors.New("the task does not run")
		}

		for _, cfg := range []*config.Sink{w.Config, appendingSink(t, "")} {
			w.Config = cfg
			for range 2 * askIntervals {
				w.requestSnapshot(t.Context())
				time.Sleep(w.Interval)
			}
			expect.Equal(t, questions, 2)
		}
	})
}
