package properties

import (
	"regexp"
	"strings"
	"time"
)

// A fault makes dead letters of sound records until the operator's step, which corrects it. The model knows nothing of faults, so after
// the retry the rows must be those of a sink that was right from the start.

// schemaWait is how long a sink waits for a schema that its registry does not have.
const schemaWait = 10 * time.Second

// causes has what the status must say during each fault.
var causes = map[condition]string{
	"forgets-converter":          "value.converter.schema.registry.url",
	"late-schema":                "does not exist in the registry",
	"wrong-registry":             "the value is not what",
	"avro bronze-exclude|erases": "Kafka has the only copy",
}

// misconfigure returns the properties with which the operator creates a sink.
func (f features) misconfigure() properties {
	p := f.configure()
	switch {
	case f["forgets-converter"]:
		delete(p, "value.converter")
		delete(p, "value.converter.schema.registry.url")
	case f["wrong-registry"]:
		p["value.converter.schema.registry.url"] += otherRegistry
	case f["wrong-format"]:
		p["cdc.format"] = "canal"
	}

	return p
}

// eraseColumn gives each table a first row, and erases its secret. No later object may have one.
func (r *run) eraseColumn() error {
	for table := range sourceTables {
		r.source.act(action{table, 1, "put"})
	}
	r.settle()

	s := r.sinks[0]
	for _, table := range s.lake.tables(s.directory()) {
		if err := s.command("sluice table erase " + s.directory() + table + " --column secret --yes"); err != nil {
			return violated("an erasure fails", "%v", err)
		}
	}

	r.lake.forget()
	return nil
}

// correctFault checks that the sinks report the fault, and ends it.
func (r *run) correctFault() error {
	if r.source.meet("late-schema") {
		time.Sleep(2 * schemaWait) // The search for hidden values waits too. Further schemas may still arrive in time.
	}
	time.Sleep(mergeTime)

	for _, s := range r.sinks {
		if err := s.reportsFault(); err != nil {
			return err
		}
	}

	registry.setLagging(false)
	for _, s := range r.sinks {
		if err := s.runAll(s.corrections()); err != nil {
			return violated("a correction fails", "%v", err)
		}
	}

	time.Sleep(mergeTime)
	return nil
}

func (s *sink) reportsFault() error {
	if err := s.hiddenMeansHidden(); err != nil {
		return err
	}

	status, err := s.output("sluice connector status " + s.name)
	if err != nil {
		status = err.Error()
	}

	status = strings.Join(strings.Fields(status), " ")
	for when, cause := range causes {
		if s.meet(when) && !s.meet("override") && !strings.Contains(status, cause) {
			return violated("the status lacks the cause", "%q is not in %s", cause, status)
		}
	}
	return nil
}

func (s *sink) corrections() []string {
	patch := "sluice connector put " + s.name + " --patch "
	switch {
	case s.meet("late-schema"):
		return nil
	case s.meet("wrong-format"):
		return []string{patch + "cdc.format=auto"}
	}
	return []string{patch + avroProperties("")}
}

var rebuildCommand = regexp.MustCompile(`sluice table rebuild .*`)

// retryLetters retries the dead letters of all sinks, and runs the rebuilds that this asks for.
func (r *run) retryLetters() error {
	for _, s := range r.sinks {
		output, err := s.retry()
		if err != nil {
			return err
		}

		for _, line := range rebuildCommand.FindAllString(output, -1) {
			if strings.Contains(line, "=COLUMNS") { // Only a person can fill that in.
				continue
			}
			if err := s.command(line + " --yes"); err != nil {
				return violated("the rebuild after a retry fails", "%v", err)
			}
		}
	}

	return nil
}

// retry returns the output of a retry. The command fails if some letters stay open, which the laws judge later.
func (s *sink) retry() (string, error) {
	ended := make(chan string)
	go func() {
		output, err := s.output("sluice connector letters " + s.name + " --retry")
		if err != nil {
			output = err.Error()
		}
		ended <- output
	}()

	select {
	case output := <-ended:
		return output, nil
	case <-time.After(slowestPoll):
		must(s.command("sluice connector stop " + s.name)) // The command does not wait for a stopped task.
		return "", violated("a retry does not end", "%s", <-ended)
	}
}

// resolvedLetters returns the records that a retry or a rebuild has applied, as TOPIC/PARTITION@OFFSET.
func (s *sink) resolvedLetters() (records []string) {
	var report struct{ Groups []struct{ Records []string } }
	s.get("/sluice/v1/connectors/"+s.name+"/letters?state=resolved&limit=100", &report)
	for _, group := range report.Groups {
		records = append(records, group.Records...)
	}
	return records
}

// retryStopsAtKey reports whether the open letters name their excluded key, at which a sink without the fault would have stopped.
func (s *sink) retryStopsAtKey() bool {
	output, err := s.output("sluice connector letters " + s.name)
	must(err)
	return strings.Contains(output, "contains a column of bronze.columns.exclude")
}
