package sourceclass

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/tableio"
)

type metricList []prometheus.Metric

func (metricList) Describe(chan<- *prometheus.Desc) {}

func (l metricList) Collect(out chan<- prometheus.Metric) {
	for _, m := range l {
		out <- m
	}
}

// samples returns the values of metrics by their type, name and labels.
func samples(t *testing.T, metrics []prometheus.Metric) map[string]float64 {
	t.Helper()
	registry := prometheus.NewRegistry()
	must(t, registry.Register(metricList(metrics)))
	families, err := registry.Gather()
	must(t, err)

	out := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := strings.ToLower(f.GetType().String()) + " " + f.GetName()
			for _, l := range m.GetLabel() {
				name += fmt.Sprintf(" %s=%s", l.GetName(), l.GetValue())
			}
			out[name] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}

	return out
}

func TestATaskServesItsStatusTopicsAndMetricsWhileItRuns(t *testing.T) {
	c := shop(t, "topic.creation.default.partitions=3", "topic.creation.default.replication.factor=1",
		"topic.creation.default.retention.ms=1000000", "producer.override.client.id=mine", "schema.follow=false")
	db, n := newFakeDB(t, config.Postgres, "a", "b", "c"), newFakeNode(t)
	db.entries[2].Problem = &capture.Finding{Text: "not on " + secretHost, Repair: "psql -h " + secretHost}
	db.retention = capture.Retention{Behind: 11, Kept: 22}
	task := n.start(t, c)
	task.awaitStreaming()

	expect(t, "the topics", task.Topics(), []string{"shop.public.a", "shop.public.b"})
	offsets, err := n.client.AllOffsets(t.Context(), "shop.public.a")
	must(t, err)
	expect(t, "the partitions", len(offsets), 3)
	expect(t, "the settings of topics", c.config(nil).Topics,
		kafka.TopicSpec{Partitions: 3, Replicas: 1, Settings: map[string]string{"retention.ms": "1000000"}})
	expect(t, "the client's properties", n.overrides, map[string]string{"client.id": "mine"})
	expect(t, "the directory for large transactions", db.options.TempDir, filepath.Join("data", "source", "of-shop"))
	expectHidden(t, "the notice", n.notices.All()[0].Text)
	expectHidden(t, "its fix", n.notices.All()[0].Repair)
	expectHidden(t, "the reason why a table is skipped", task.status().Tables[2].Reason)

	// The transaction of this change does not end, so the lag stays.
	const age = 1000 * time.Hour
	db.do(func() {
		db.log = []capture.Event{{
			Kind:    capture.Truncate,
			Table:   tableOf("a"),
			Commit:  logStart.Commit,
			Ordinal: 1,
			Origin:  capture.Origin{Micros: time.Now().Add(-age).UnixMicro()},
		}}
	})

	await(t, "the change", func() bool { return task.status().Events == 3 })
	got := samples(t, task.Metrics())
	const lag = "gauge sluice_source_lag_seconds connector=shop"
	got[lag] = math.Floor(got[lag]/3600) * 3600
	expect(t, "the metrics", got, map[string]float64{
		"counter sluice_source_events_total connector=shop": 3,
		lag: age.Seconds(),
		"gauge sluice_source_behind_bytes connector=shop":                11,
		"gauge sluice_source_retained_bytes connector=shop running=true": 22,
		"gauge sluice_source_tables connector=shop state=streaming":      2,
		"gauge sluice_source_tables connector=shop state=skipped":        1,
		"gauge sluice_source_tables connector=shop state=waiting":        0,
		"gauge sluice_source_tables connector=shop state=copying":        0,
		"gauge sluice_source_tables connector=shop state=stale":          0,
		"gauge sluice_source_tables connector=shop state=gone":           0,
	})

	var figures cluster.TaskFigures
	n.measure(&figures)
	expect(t, "the records of the task", figures.Records, 3)

	must(t, task.stop())
	expect(t, "the service and the clients after the end", []any{n.service, n.borrowed}, []any{nil, 0})
}

func TestATaskTakesRequestsForCopies(t *testing.T) {
	c := shop(t, "schema.follow=false") // Descriptions would count as events.
	newFakeDB(t, config.Postgres, "a", "b", "c")
	task := newFakeNode(t).start(t, c)
	task.awaitStreaming()

	_, err := task.ask(class.Request{Op: "snapshot"})
	expectError(t, err, cluster.ErrInvalid, "specify the tables")
	_, err = task.ask(class.Request{Op: "snapshot", Tables: []string{"public.none"}})
	expectError(t, err, cluster.ErrInvalid, "no table public.none")
	_, err = task.ask(class.Request{Op: "teleport"})
	expectError(t, err, cluster.ErrInvalid, `"teleport" requires a newer release`)

	answer, err := task.ask(class.Request{Op: "snapshot", Tables: []string{"public.a", "public.c"}})
	must(t, err)
	message := answer.(map[string]string)["message"]
	if !strings.Contains(message, "public.a, public.c") || !strings.Contains(message, "`sluice connector status shop`") {
		t.Errorf("the answer is %q", message)
	}
	task.awaitStreaming()
	expect(t, "the truncates that stand for the copies of empty tables", task.status().Events, 3+2)
}

func TestATaskThatWaitsForItsDatabaseShowsNoValuesOfReferences(t *testing.T) {
	c, db, n := shop(t), newFakeDB(t, config.Postgres), newFakeNode(t)
	db.errs["connect"] = errNoRoute
	task := n.start(t, c)
	var reported []string
	await(t, "the failure", func() bool {
		n.do(func() { reported = n.reported })
		return reported != nil
	})

	expectHidden(t, "the failure", reported)
	expectHidden(t, "what it waits for", task.status().Waiting)
	expect(t, "the list of tables is nil", task.status().Tables == nil, false)
	_, err := task.ask(class.Request{Op: "verify"})
	expectError(t, err, cluster.ErrConflict, "has not started reading")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = task.Answer(ended, class.Request{Op: "snapshot", Tables: []string{"public.a"}}, nil)
	expectError(t, err, context.Canceled, "no route to "+hostReference)
	must(t, task.stop())

	n.reported = nil
	discreetStatus{n, c}.Waiting(errNoRoute.Error())
	expectHidden(t, "the trace of the task", n.reported)
}

func TestAGapFailsTheTaskOrIsShownWithoutTheValuesOfReferences(t *testing.T) {
	c, n := shop(t, "snapshot.mode=initial"), newFakeNode(t)
	newFakeDB(t, config.Postgres, "a")
	must(t, c.SetPosition(t.Context(), n.node(), map[string]any{"server": "shop"}, map[string]any{"lsn": 7}))
	err := c.Run(t.Context(), n.task())
	expect(t, "the error is permanent", err != nil && !tableio.Transient(err), true)
	expectHidden(t, "the error", err)

	task := n.start(t, shop(t, "snapshot.mode=when_needed"))
	task.awaitStreaming()
	expectHidden(t, "the last gap", task.status().LastGap)
}

func TestATaskWithoutKafkaFailsForGoodOnlyIfWaitingCannotHelp(t *testing.T) {
	for cause, permanent := range map[error]bool{kafka.ErrAuthorization: true, kafka.ErrUnreachable: false} {
		err := shop(t).Run(t.Context(), (&fakeNode{kafkaErr: cause}).task())
		expect(t, cause.Error(), []bool{errors.Is(err, cause), err != nil && !tableio.Transient(err)}, []bool{true, permanent})
	}
}

func TestAnIdleSourceReportsTheLogThatItRetains(t *testing.T) {
	c, db, n := shop(t), newFakeDB(t, config.Postgres), newFakeNode(t)
	db.retention = capture.Retention{Behind: 1, Kept: 2 << 30, Repair: "psql -h " + secretHost}
	must(t, c.SetPosition(t.Context(), n.node(), map[string]any{"server": "shop"}, map[string]any{"lsn": 7}))

	for _, want := range []struct {
		kafkaErr error
		position string
	}{{nil, "0/7"}, {kafka.ErrUnreachable, ""}} {
		n.kafkaErr = want.kafkaErr
		metrics, err := c.Idle(t.Context(), n.node(), &n.notices)
		must(t, err)
		expect(t, "the metrics", samples(t, metrics),
			map[string]float64{"gauge sluice_source_retained_bytes connector=shop running=false": 2 << 30})
		expect(t, "the position that was measured", db.measured.Text, want.position)
		expectHidden(t, "the notice", n.notices.All())
	}

	db.errs["connect"] = errNoRoute
	_, err := c.Idle(t.Context(), n.node(), &n.notices)
	expectError(t, err, errNoRoute, "no route to "+hostReference)
}
