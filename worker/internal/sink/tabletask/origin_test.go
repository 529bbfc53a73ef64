package tabletask

import (
	"testing"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/commit"
)

type emptyCluster struct{}

func (emptyCluster) Owned() ([]ownership.Connector, []ownership.Assignment, <-chan struct{}) {
	return nil, nil, nil
}

func TestANewTableMissesOnlyTheExpiredRecordsOfItsOwnTopics(t *testing.T) {
	t.Parallel()

	run := runOfTwoTopics()
	runner := run.env.Runner
	runner.Tables = commit.NewTables(nil)
	runner.Options.Ownership = emptyCluster{}
	shared := expect.Must(runner.Tables.OpenOrCreate(t.Context(), run.lake, "bronze/all", bronze.TableOptions("t")))

	wantGaps := map[string]int{"other": 0, "t": 1, "u": 1}
	c := shared.NewCommit(shared.Cached())
	for topic := range wantGaps {
		c.Progress(bronze.AppID("c", topic, 0), -1, 9)
		c.Progress("sluice-begin/"+topic+"/0", -1, 4)
	}
	expect.NoError(t, c.Do(t.Context()).Err)

	table := &silverTable{run: run, path: "s"}
	expect.NoError(t, table.noteShortBronze(t.Context(), &bronzeInput{path: "bronze/all"}))
	for topic, want := range wantGaps {
		expect.Equal(t, len(bronze.OpenGaps(shared.Cached(), topic)), want, topic)
	}
}
