package cli

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
)

// unfitForEvents matches advice that cannot work for an appended table without bronze.
var unfitForEvents = regexp.MustCompile(`(?i)bronze[ .,/]|snapshot|send all rows|sent again`)

// followEventAdvice waits for a notice of the sink clicks, and runs the commands of its fix.
func (s *shop) followEventAdvice(pattern string) {
	s.t.Helper()
	notices := s.awaitNotice("clicks", pattern)

	// Other notices have commands too. That of a rebuild, which offers to cancel it, closes only a moment after the rebuild has ended.
	var fix string
	for notice := range strings.SplitSeq(notices, "\nnotice ") {
		if regexp.MustCompile(pattern).MatchString(notice) {
			fix = regexp.MustCompile(`(?m)sluice (table \w+ file:|connector stop ).*$`).FindString(notice)
			break
		}
	}

	if fix == "" || unfitForEvents.MatchString(notices) {
		s.t.Fatalf("the advice does not fit the table:\n%s", notices)
	}
	for command := range strings.SplitSeq(fix, " && ") {
		s.run(0, strings.TrimPrefix(strings.ReplaceAll(command, "'", ""), "sluice "))
	}
}

// loseNewFiles takes the files that a table has got since an earlier version, by a RESTORE or by deleting them.
func (s *shop) loseNewFiles(path string, earlier *delta.Snapshot, restores bool) {
	s.t.Helper()
	now := s.snapshot(s.table(path))
	restore := now.Table().NewCommit(now)
	restore.Info(delta.CommitInfo{Operation: "RESTORE", OperationParameters: map[string]string{"version": strconv.Itoa(int(earlier.Version))}})

	for file := range now.Files() {
		if _, isOld := earlier.File(file.Path); isOld {
			continue
		}

		restore.Remove(file)
		if !restores {
			s.remove(s.table(path + "/" + file.Path))
		}
	}

	if restores {
		if out := restore.Do(s.t.Context()); out.Err != nil {
			s.t.Fatal(out.Err)
		}
	}
}

func TestTheFixFetchesLostEvents(t *testing.T) {
	t.Parallel()
	const routed = " format.append.table.field=kind silver.path=kinds/${table}"
	for name, c := range map[string]struct {
		path, settings, kind string
		before, all          int
	}{
		"a deleted file":                {"silver/clicks", "", "file-missing", 4, 9},
		"a restore":                     {"silver/clicks", "", "rows-lost", 4, 9},
		"a deleted file of many tables": {"kinds/k0", routed, "file-missing", 2, 5},
		"a restore of many tables":      {"kinds/k0", routed, "rows-lost", 2, 5},
	} {
		t.Run(name, func(t *testing.T) {
			s := newClicks(t)
			s.run(0, "connector create clicks"+withoutBronze+c.settings)
			s.awaitRows(c.path, c.before)
			earlier := s.snapshot(s.table(c.path))
			s.click(4, 9)
			s.awaitRows(c.path, c.all)

			s.loseNewFiles(c.path, earlier, c.kind == "rows-lost")
			s.run(0, "connector restart clicks --tasks") // Otherwise the next check is ten seconds away.
			s.followEventAdvice(c.kind)
			s.awaitRows(c.path, c.all)
			s.awaitHealthy("clicks")
		})
	}
}

func TestEventsThatKafkaHasDeletedStayReported(t *testing.T) {
	const path = "silver/clicks"
	s := newClicks(t)
	s.run(0, "connector create clicks"+withoutBronze)
	s.awaitRows(path, 4)
	earlier := s.snapshot(s.table(path))
	s.click(4, 9)
	s.awaitRows(path, 9)

	s.loseNewFiles(path, earlier, true)
	s.click(9, 10)
	s.awaitRows(path, 5)
	s.awaitNotice("clicks", "missing 5 of its rows")
	s.run(0, "table rebuild clicks --yes")

	s.expire("clicks", 4) // Partition 0 loses the events 4 and 6.
	s.followEventAdvice("missing 5 of its rows")
	s.awaitRows(path, 8)
	s.awaitNotice("clicks", "(?s)missing 2 of its rows.*sluice backup")
}

func TestTheFixFetchesEventsThatWereLeftOut(t *testing.T) {
	t.Parallel()
	t.Run("by a filter", func(t *testing.T) {
		s := newClicks(t)
		s.run(0, "connector create clicks silver.filter=after.n!=2"+withoutBronze)
		s.awaitRows("silver/clicks", 3)
		s.run(0, "connector put clicks --reveal --patch silver.filter=")
		s.followEventAdvice("rows-lost")
		s.awaitRows("silver/clicks", 4)
		s.awaitHealthy("clicks")
	})

	t.Run("by skipping them", func(t *testing.T) {
		s := newClicks(t)
		s.run(0, "connector create clicks"+withoutBronze)
		s.awaitRows("silver/clicks", 4)
		s.run(0, "connector stop clicks")
		s.until("connector status clicks", "STOPPED")
		s.click(4, 9)
		s.run(0, "connector offsets set clicks clicks/0=4")
		s.followEventAdvice("bronze-gap")
		s.awaitRows("silver/clicks", 9)
		s.awaitHealthy("clicks")
	})
}
