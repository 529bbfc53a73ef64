package properties

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// mergeTime is enough for records to reach silver, and auditTime for Sluice to conclude that a missing event is not just late.
	mergeTime, auditTime = 3 * time.Second, 13 * time.Second
	// slowestPoll is how much longer a check that fails is repeated.
	slowestPoll = 36 * time.Second
)

// scenario is all that a seed decides.
type scenario struct {
	features features
	history  []string
}

func (s scenario) String() string {
	return fmt.Sprintf("{%q, %q}", strings.Join(s.features.names(), " "), strings.Join(s.history, " "))
}

// run is a scenario in progress.
type run struct {
	*site
	source *source
	sinks  []*sink
	// sent is the number of the source's changes that Kafka has. changes has them by the topic, partition and offset of their records.
	sent    int
	changes map[string]change
}

// sink is a connector. The first one of a run has the scenario's features, and the second takes another road.
type sink struct {
	*run
	features
	name string
	// isAdvised means that the operator has followed the advice of the notices.
	isAdvised bool
	// retypedTables names the tables, without their directory, for which that advice was to declare a type.
	retypedTables []string
}

// play runs a scenario, and returns the first violation of a law.
func (s scenario) play(t *testing.T, port int) (err error) {
	synctest.Test(t, func(t *testing.T) {
		r := &run{site: newSite(t, port), source: newSource(s.features), changes: map[string]change{}}
		err = r.play(s)
	})
	return err
}

func (r *run) play(s scenario) error {
	if s.features.refusal() != "" {
		return r.checkRefused(s.features)
	}

	for _, f := range roadsOf(s.features) {
		if err := r.create(f); err != nil {
			return err
		}
	}

	if s.features["erases"] {
		if err := r.eraseColumn(); err != nil {
			return err
		}
	}

	registry.setLagging(s.features["late-schema"])
	for _, word := range s.history {
		if word != operatorStep {
			r.source.act(parseAction(word))
		} else if err := r.step(); err != nil {
			return err
		}
	}

	r.settle()
	if s.features["retries-late"] {
		if err := r.retryLetters(); err != nil {
			return err
		}
		time.Sleep(slowestPoll) // A table that began without its first records may still be comparing itself with the others.
	}

	if s.features.meet("typo by-topic|no-bronze") {
		time.Sleep(slowestPoll) // Each task adds its tables to the fix, and sees those of the others at its next poll.
	}
	return r.checkLaws()
}

// roadsOf returns the features of the sinks that run from the beginning.
func roadsOf(f features) []features {
	switch {
	case f["with-bronze"]:
		return []features{f, f.without("no-bronze")}
	case f["as-lakehouse"]:
		return []features{f, f.without("apache", "tabular", "unwrap-tombstone", "unwrap-rewrite").with("lakehouse")}
	}
	return []features{f}
}

func (r *run) checkRefused(f features) error {
	status, answer := r.request("PUT", "/connectors/first/config", toJSON(f.configure()))
	for key := range f.configure() {
		if status == http.StatusBadRequest && strings.Contains(string(answer), key) {
			return nil
		}
	}
	return violated("no refusal with a reason", "%s: %d %s", f.refusal(), status, answer)
}

func (r *run) create(f features) error { return r.createWith(f, f.misconfigure()) }

func (r *run) createWith(f features, p properties) error {
	s := &sink{run: r, features: f, name: []string{"first", "second"}[len(r.sinks)]}
	p["name"] = s.name
	if s.name == "second" && f.meet(iceberg) { // the first has the tables' own names
		p["catalog.tables"] = "silver/second/*:second_*"
	}

	if status, answer := r.request("PUT", "/connectors/"+s.name+"/config", toJSON(p)); status != http.StatusCreated {
		return violated("a refusal that is not listed", "%s", answer)
	}
	r.sinks = append(r.sinks, s)
	return nil
}

// send produces the source's new changes.
func (r *run) send() {
	for _, c := range r.source.log[r.sent:] {
		for _, result := range r.producer.ProduceSync(context.Background(), r.source.recordsOf(c)...) {
			must(result.Err)
			r.changes[fmt.Sprintf("%s/%d@%d", result.Record.Topic, result.Record.Partition, result.Record.Offset)] = c
		}
	}
	r.sent = len(r.source.log)
}

// settle sends the new changes, and waits until notices about them would be open.
func (r *run) settle() {
	r.send()
	if r.source.meet(debezium) {
		time.Sleep(auditTime)
	} else {
		time.Sleep(2 * mergeTime)
	}
}

// step lets the operator act in the middle of the history.
func (r *run) step() error {
	r.send()
	time.Sleep(mergeTime)
	if r.source.meet("fault") {
		if err := r.correctFault(); err != nil {
			return err
		}
	}
	if r.source.meet("fault !retries-late") {
		if err := r.retryLetters(); err != nil {
			return err
		}
	}

	if r.source.meet("reboot") {
		r.stopNode()
		r.startNode()
	}

	for _, s := range r.sinks {
		if err := s.runAll(s.stepCommands()); err != nil {
			return violated("a step fails", "%v", err)
		}
	}
	if r.source.meet("hides-late|lifts-filter") {
		time.Sleep(mergeTime) // the tasks restart
	}
	return nil
}

func (s *sink) stepCommands() (lines []string) {
	if s.meet("restart") {
		lines = append(lines, "sluice connector stop "+s.name, "sluice connector resume "+s.name)
	}
	if s.meet("rebuild") {
		lines = append(lines, s.rebuildCommands()...)
	}

	patch := "sluice connector put " + s.name + " --patch "
	if key, list := s.hidingList(); s.meet("hides-late") {
		lines = append(lines, patch+key+"="+list)
	}
	if s.meet("lifts-filter") {
		lines = append(lines, patch+"silver.filter=")
	}
	return lines
}

func (s *sink) rebuildCommands() (lines []string) {
	for _, table := range s.lake.tables(s.directory()) {
		lines = append(lines, "sluice table rebuild "+s.directory()+table+" --yes")
	}
	return lines
}

func (s *sink) runAll(lines []string) error {
	for _, line := range lines {
		if err := s.command(line); err != nil {
			return err
		}
	}
	return nil
}

func (s *sink) directory() string { return "silver/" + s.name + "/" }

type notice struct {
	Kind, Table, Subject, Text, Repair string
	Information                        bool
}

// outcome is what a user sees of a sink.
type outcome struct {
	Health  string
	Reason  string `json:"health_reason"`
	notices []notice
	config  properties
	rows    contents
	// types has the type of each TABLE/COLUMN.
	types   map[string]string
	letters []letter
}

type letter struct {
	change
	reason any
}

func (s *sink) observe() *outcome {
	o := &outcome{rows: contents{}, types: map[string]string{}}
	s.get("/sluice/v1/connectors/"+s.name+"/health", o)
	s.get("/sluice/v1/connectors/"+s.name+"/notices", &o.notices)
	s.get("/connectors/"+s.name+"/config", &o.config)

	for _, table := range s.lake.tables(s.directory()) {
		stored, types := s.lake.read(s.directory() + table)
		for _, one := range stored {
			r := rowOf(one)
			id := rowID{table, fmt.Sprint(r[s.nameOf("id")])}
			o.rows[id] = append(o.rows[id], r)
		}
		for column, kind := range types {
			o.types[table+"/"+column] = kind
		}
	}

	if slices.Contains(s.lake.tables("bronze/"), "_dead_letters") {
		o.letters = s.deadLetters()
	}
	return o
}

// deadLetters returns the sink's letters, except for those of a fault that are resolved.
func (s *sink) deadLetters() (all []letter) {
	stored, _ := s.lake.read("bronze/_dead_letters")
	resolved := s.resolvedLetters()
	for _, one := range stored {
		place := fmt.Sprintf("%v/%v@%v", one["topic"], one["partition"], one["offset"])
		c := s.changes[place]
		isRecovered := s.meet("fault") && c.op != "junk" && slices.Contains(resolved, place)
		if one["connector"] == s.name && !isRecovered {
			all = append(all, letter{c, one["reason"]})
		}
	}

	return all
}

// alarms returns the kinds of the notices that lower health, in order.
func (o *outcome) alarms() (kinds []string) {
	for _, n := range o.notices {
		if !n.Information {
			kinds = append(kinds, n.Kind)
		}
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}
