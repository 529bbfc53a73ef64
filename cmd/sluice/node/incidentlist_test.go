package node_test

import (
	"bytes"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/node"
)

var (
	// readersOnly leaves it to readers to find damage, and oftenChecked to the check in the background.
	readersOnly  = node.Options{CheckFilesEvery: time.Hour}
	oftenChecked = node.Options{CheckFilesEvery: 100 * time.Millisecond}

	intolerant = []string{"errors.tolerance=none"}
	manyTables = []string{"silver.path=silver/many.${table}"}
)

var incidents = []incident{
	{
		name:    "a query misses a data file",
		options: readersOnly,
		notice:  "file-missing",
		rows:    []int{1, 2, 3},
		happen: func(s *scene) {
			s.deleteFiles("*.parquet")
			s.Try("GET", "/sluice/v1/sql?sql="+url.QueryEscape(s.selectIDs()), "")
		},
	},
	{
		name:    "sluice sql misses a deletion vector",
		options: readersOnly,
		notice:  "file-missing",
		rows:    []int{1, 3},
		happen: func(s *scene) {
			s.put(s.change("d", 2))
			s.awaitRows(1, 3)
			s.deleteFiles("deletion_vector_*.bin")
			s.run(1, "sql", s.selectIDs())
		},
	},
	{
		name:    "gold misses a data file",
		options: readersOnly,
		notice:  "file-missing",
		rows:    []int{1, 2, 3},
		happen: func(s *scene) {
			s.deleteFiles("*.parquet")
			s.run(0, "connector", "restart", "total", "--tasks")
		},
	},
	{
		name:    "a merge misses a data file",
		options: readersOnly,
		notice:  "file-missing",
		rows:    []int{1, 3},
		config:  []string{"silver.merge.mode=copy-on-write"},
		happen: func(s *scene) {
			s.deleteFiles("*.parquet")
			s.put(s.change("d", 2))
		},
	},
	{
		name:    "a quiet table loses a data file",
		options: oftenChecked,
		notice:  "file-missing",
		rows:    []int{1, 2, 3},
		happen: func(s *scene) {
			s.deleteFiles("*.parquet")
			if out := s.run(3, "table", "fsck", s.dir()); !strings.Contains(out, "sluice table rebuild ") {
				s.t.Errorf("fsck does not name the rebuild: %s", out)
			}
			out := s.run(3, "table", "fsck", s.dir(), "--repair")
			if !strings.Contains(out, "sluice table rebuild ") || !strings.Contains(out, "--drop-rows") {
				s.t.Errorf("fsck declines the repair without naming both ways out: %s", out)
			}
		},
	},
	{
		name:    "one of many tables loses a data file while it is not open",
		options: oftenChecked,
		notice:  "file-missing",
		rows:    []int{1, 2, 3},
		config:  manyTables,
		table:   "silver/many.orders",
		happen:  func(s *scene) { s.whileStopped(func() { s.deleteFiles("*.parquet") }) },
	},
	{
		name:    "a data file is restored from a backup",
		options: oftenChecked,
		notice:  "file-missing",
		rows:    []int{1, 2, 3},
		happen:  func(s *scene) { s.deleteFiles("*.parquet") },
		fix: func(s *scene) {
			for path, data := range s.deleted {
				s.must(os.WriteFile(path, data, 0o600))
			}
		},
	},
	{
		name:    "fsck drops the rows of a missing file",
		options: oftenChecked,
		notice:  "rows-lost",
		rows:    []int{1, 2, 3},
		happen: func(s *scene) {
			s.deleteFiles("*.parquet")
			s.run(0, "table", "fsck", s.dir(), "--repair", "--drop-rows")
		},
	},

	{name: "RESTORE under a running task", options: oftenChecked, happen: (*scene).restore, rows: []int{1, 2, 3, 4}},
	{
		name:    "RESTORE, and the restart that its notice names",
		options: oftenChecked,
		notice:  "rows-lost",
		rows:    []int{1, 2, 3, 4, 5},
		happen: func(s *scene) {
			s.restore()
			s.awaitReport("")
			s.awaitReport("rows-lost")
			if said := fmt.Sprint(s.status("shop").Notices); !strings.Contains(said, "restart it to merge new changes") {
				s.t.Errorf("the notice does not say that the task needs a restart: %s", said)
			}
			s.run(0, "connector", "restart", "shop", "--tasks", "--failed")
			s.put(s.change("c", 5))
			s.awaitRows(1, 2, 3, 5)
		},
	},
	{
		name:    "RESTORE, a merge on top of it, and a restart",
		options: readersOnly,
		notice:  "rows-lost",
		rows:    []int{1, 2, 3, 4, 5, 6},
		happen: func(s *scene) {
			s.restore()
			s.put(s.change("c", 5))
			s.awaitRows(1, 2, 3, 5)
			s.put(s.change("c", 6))
			s.awaitReport("")
			s.run(0, "connector", "restart", "shop", "--tasks", "--failed")
			s.awaitRows(1, 2, 3, 5, 6)
			s.rename("shop2") // which has only what is stored with the table
		},
	},
	{
		name:    "RESTORE of one of many tables while no task runs",
		options: oftenChecked,
		notice:  "rows-lost",
		rows:    []int{1, 2, 3, 4},
		config:  manyTables,
		table:   "silver/many.orders",
		happen: func(s *scene) {
			before := s.snapshot()
			s.put(s.change("c", 4))
			s.awaitRows(1, 2, 3, 4)
			s.whileStopped(func() { s.restoreTo(before) })
		},
	},

	{
		name:   "a task stops at records that cannot be decoded",
		config: intolerant,
		rows:   []int{1, 2, 3, 4, 5},
		happen: func(s *scene) {
			s.put(garbage(), s.change("c", 4), garbage(), s.change("c", 5))
			s.awaitReport("")
			s.Until("/sluice/v1/connectors/shop/tasks", "dead_letter_reason")
			if out := s.run(0, "connector", "status", "shop"); !strings.Contains(out, "orders/0@3 --dismiss\n") {
				s.t.Errorf("the command does not end its line: %s", out)
			}

			s.Until("/sluice/v1/connectors/shop/notices", "sluice connector restart shop --tasks --failed")
			said := s.run(0, "connector", "letters", "shop")
			if strings.Contains(said, "--retry") || !strings.Contains(said, "sluice connector restart shop --tasks --failed") {
				s.t.Errorf("a task that has stopped needs a restart, and cannot retry: %s", said)
			}
			s.follow(s.awaitReport(""))
			s.Until("/connectors/shop/status", "orders/0@5") // only one record was skipped
			s.awaitRows(1, 2, 3, 4)
		},
	},
	{
		name:   "a task stops at a record that cannot be applied",
		config: intolerant,
		rows:   []int{1, 2, 3, 5},
		happen: func(s *scene) { s.put(keyless(s.change("c", 4)), s.change("c", 5)) },
	},
	{
		name:   "most records are dead letters",
		notice: "dead-letters",
		rows:   []int{1, 2, 3},
		happen: func(s *scene) {
			s.put(garbage(), garbage(), garbage(), garbage(), garbage(), garbage())
			s.Until("/connectors/shop/status", "dead letters: ")
		},
		fix: func(s *scene) {
			if out := s.run(0, "connector", "letters", "shop"); !strings.Contains(out, secret) {
				s.t.Errorf("the reason does not quote the record: %s", out)
			}
			s.run(0, "connector", "letters", "shop", "--dismiss")
			s.run(0, "connector", "restart", "shop", "--tasks")
		},
	},

	{
		name:   "a connector with dead letters is renamed",
		notice: "dead-letters",
		rows:   []int{1, 2, 3, 4},
		happen: func(s *scene) {
			s.put(garbage(), garbage(), keyless(s.change("c", 4)))
			s.awaitLetters(3, 0, 0)
			s.run(0, "connector", "letters", "shop", "--record", "orders/0@3", "--dismiss")
			s.rename("shop2")
			s.awaitReport("dead-letters")
			s.awaitLetters(2, 0, 1)
			s.run(0, "connector", "letters", "shop2", "--record", "orders/0@4", "--dismiss")
			s.rename("shop3", "silver.keys=id")
			s.awaitLetters(1, 0, 2)
			s.Until("/sluice/v1/connectors/shop3/tasks", `"kind":"table"`)
		},
	},
	{
		name:   "a connector gets its old name back",
		notice: "dead-letters",
		rows:   []int{1, 2, 3, 4},
		happen: func(s *scene) {
			s.put(keyless(s.change("c", 4)))
			s.awaitLetters(1, 0, 0)
			s.rename("shop2", "silver.keys=id")
			s.Until("/sluice/v1/connectors/shop2/tasks", `"kind":"table"`)
		},
		fix: func(s *scene) {
			s.follow(s.awaitReport("dead-letters"))
			s.rename("shop", "silver.keys=id")
			s.awaitLetters(0, 1, 0)
			s.put(garbage())
			s.awaitLetters(1, 1, 0)
			s.create("apart", "bronze.path=apart/bronze", "silver.enabled=false") // it has only the letter that it makes itself
			s.Until("/sluice/v1/tables", `"path":"apart/bronze"`)
			s.awaitLetters(1, 0, 0)
			s.connector = "shop"
			s.run(0, "connector", "letters", "shop", "--dismiss")
		},
	},

	{
		name:   "a wrong filter is taken back",
		notice: "rows-lost",
		rows:   []int{1, 2, 3},
		before: func(s *scene) {
			s.create("shop", "silver.filter=after.id!=2")
			s.awaitLastMerged()
		},
		happen: func(s *scene) { s.run(0, "connector", "put", "shop", "--patch", "--reveal", "silver.filter=") },
	},
	{
		name:   "silver.keys is not unique in the source",
		notice: "keys-collide",
		teams:  true,
		rows:   []int{1, 2, 3},
		before: func(s *scene) {
			s.create("shop", "silver.keys=team")
			s.awaitLastMerged()
		},
		happen: (*scene).sendSnapshot,
	},

	{
		name:    "a producer leaves its transaction open",
		options: node.Options{StallAfter: 2 * time.Second},
		notice:  "transaction-open",
		rows:    []int{1, 2, 3, 4, 5},
		happen: func(s *scene) {
			var err error
			s.producer, err = kgo.NewClient(kgo.SeedBrokers(s.broker.ListenAddrs()...), kgo.TransactionalID("slow"),
				kgo.TransactionTimeout(10*time.Minute))
			s.must(err)
			s.t.Cleanup(s.producer.Close)
			s.must(s.producer.BeginTransaction())
			s.must(s.producer.ProduceSync(s.t.Context(), s.change("c", 4)).FirstErr())
			s.put(s.change("c", 5))
		},
		fix: func(s *scene) { s.must(s.producer.EndTransaction(s.t.Context(), kgo.TryCommit)) },
	},

	{
		name:   "a topic is removed from topics",
		notice: "input-abandoned",
		inGold: true,
		rows:   []int{1, 2, 3, 4},
		happen: func(s *scene) {
			s.broker.Topic("other", 1)
			s.run(0, "connector", "put", "shop", "--patch", "topics=other")
			s.Until("/sluice/v1/tables/silver%2Forders", `"inputs":[],"abandoned":true`)
			s.put(s.change("c", 4))
		},
		fix: func(s *scene) { s.run(0, "connector", "put", "shop", "--patch", "topics=orders") },
	},

	{
		name:    "silver is deleted, and its creation is held up",
		options: oftenChecked,
		notice:  "query-fails",
		inGold:  true,
		rows:    []int{1, 2, 3, 5},
		happen:  (*scene).recreateSilverPartly,
		fix:     (*scene).finishSilver,
	},
	{
		name:    "one of many tables is deleted, and its creation is held up",
		options: oftenChecked,
		notice:  "query-fails",
		inGold:  true,
		config:  manyTables,
		table:   "silver/many.orders",
		rows:    []int{1, 2, 3, 5},
		happen:  (*scene).recreateSilverPartly,
		fix:     (*scene).finishSilver,
	},
	{
		name:    "silver is moved away during a commit",
		options: node.Options{StallAfter: 2 * time.Second},
		notice:  stalls,
		rows:    []int{1, 2, 3, 4},
		happen: func(s *scene) {
			s.whileStopped(func() {
				const commit = "_delta_log/00000000000000000001.json"
				moved := s.moveAway(s.table)
				s.must(os.MkdirAll(filepath.Join(s.dir(), "_delta_log"), 0o700))
				s.must(os.Rename(filepath.Join(moved, commit), filepath.Join(s.dir(), commit)))
			})
			s.put(s.change("c", 4))
			s.Until("/connectors/shop/status", "drop them with `sluice table drop`")
		},
		fix: func(s *scene) {
			s.run(1, "table", "drop", s.table, "--yes")
			s.run(0, "connector", "stop", "shop")
			s.run(0, "table", "drop", s.table, "--yes")
			s.run(0, "connector", "resume", "shop")
			s.run(0, "connector", "restart", "total", "--tasks")
		},
	},
	{
		name:   "a rebuild gets a key that is not unique",
		teams:  true,
		notice: "keys-collide",
		rows:   []int{1, 2, 3},
		happen: func(s *scene) {
			s.run(0, "table", "rebuild", s.table, "--yes", "silver.keys=team")
			s.awaitReport("keys-collide")
			s.run(0, "table", "rebuild", s.table, "--yes") // which finds no equal keys in the table that it replaces
			s.awaitRows(2, 3)
			// The wrong key leaves the row twice, which must not count against the right one.
			moved := s.change("u", 2)
			moved.Value = bytes.Replace(moved.Value, []byte(`"team":0`), []byte(`"team":7`), 1)
			s.put(moved)
			s.awaitRows(2, 2, 3)
		},
	},
	{
		name: "gold loses a data file of its own",
		// A limit of versions would soon be stored in silver, upon which gold computes its rows again and so replaces the file.
		config: []string{"silver.vacuum.interval.ms=0"},
		notice: "file-missing",
		inGold: true,
		rows:   []int{1, 2, 3},
		happen: func(s *scene) {
			files, err := filepath.Glob(filepath.Join(s.LakeDir(), "gold", "total", "*.parquet"))
			s.must(err)
			for _, file := range files {
				s.must(os.Remove(file))
			}
		},
	},

	{
		name:    "bronze loses a data file",
		options: oftenChecked,
		notice:  "file-missing",
		rows:    []int{1, 2, 3, 4},
		happen: func(s *scene) {
			s.deleteBronzeFiles()
			s.put(s.change("c", 4))
		},
		fix: (*scene).replaceDamagedBronze,
	},
	{
		name:    "a rebuild meets a lost bronze file",
		options: readersOnly,
		notice:  "rebuild-abandoned",
		rows:    []int{1, 2, 3, 4},
		happen: func(s *scene) {
			s.whileStopped(func() { // the file is lost after the request was accepted
				s.run(0, "table", "rebuild", s.table, "--yes")
				s.deleteBronzeFiles()
				s.put(s.change("c", 4))
			})
			s.awaitRows(1, 2, 3, 4)
		},
		fix: func(s *scene) {
			s.follow(s.awaitReport("rebuild-abandoned"))
			s.refusesRebuild("files of bronze/orders are missing", "bronze/orders out of the lake")
			s.replaceDamagedBronze()
		},
	},

	{
		name:   "the topic begins after its snapshot",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3},
		fix:    (*scene).coverGap,
		before: func(s *scene) {
			s.expire(s.end)
			s.put(s.change("u", 2))
			s.create("shop")
		},
		happen: func(s *scene) { s.awaitRows(2) },
	},
	{
		name:   "the topic begins in the middle of its snapshot",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3},
		fix:    (*scene).coverGap,
		before: func(s *scene) {
			s.sendSnapshot()
			s.expire(s.end - 2)
			s.create("shop")
		},
		happen: func(s *scene) { s.awaitRows(2, 3) },
	},
	{
		name:   "the topic has no records left",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3},
		fix:    (*scene).coverGap,
		before: func(s *scene) {
			s.expire(s.end)
			s.create("shop")
			s.Until("/sluice/v1/connectors/shop/notices", "bronze-gap")
			s.put(s.change("u", 2))
		},
		happen: func(s *scene) { s.awaitRows(2) },
	},
	{
		name:   "retention overtakes a paused sink",
		notice: "bronze-gap",
		rows:   []int{2, 3, 4, 5},
		fix:    (*scene).coverGap,
		happen: func(s *scene) {
			s.whileHalted("pause", func() {
				s.put(s.change("d", 1), s.change("c", 4))
				s.expire(s.end)
				s.put(s.change("c", 5))
			})
			s.follow(s.awaitReport(""))
			s.awaitRows(1, 2, 3, 5)
		},
	},
	{
		name:   "retention goes on after the skip",
		notice: "bronze-gap",
		rows:   []int{2, 3, 4, 5},
		fix:    (*scene).coverGap,
		happen: func(s *scene) {
			s.whileStopped(func() {
				s.put(s.change("c", 4))
				s.run(0, "connector", "offsets", "set", "shop", fmt.Sprint("orders/0=", s.end))
				s.put(s.change("d", 1))
				s.expire(s.end)
				s.put(s.change("c", 5))
			})
			s.awaitRows(1, 2, 3, 5)
		},
	},
	{
		name:   "the directories of the tables are deleted",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3, 4},
		fix:    (*scene).coverGap,
		happen: func(s *scene) { s.loseDirectories(s.table, "bronze/orders") },
	},
	{
		name:   "the volume is unmounted",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3, 4},
		fix:    (*scene).coverGap,
		happen: func(s *scene) {
			s.run(0, "connector", "stop", "total")
			s.await("gold stops", func() (bool, string) { return s.Coordinator().Idle("total"), "" })
			s.loseDirectories("bronze", "silver", "gold")
			s.run(0, "connector", "resume", "total")
			s.awaitRows(4)
		},
	},
	{
		name:   "tables that began at the latest offset are deleted",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3},
		fix:    (*scene).coverGap,
		before: (*scene).beginAtLatest,
		happen: func(s *scene) {
			s.Until("/connectors/shop/topics", "orders")
			s.whileHalted("pause", func() {
				s.moveAway(s.table)
				s.moveAway("bronze/orders")
			})
			s.changeUntilMerged()
		},
	},
	{
		name:   "bronze that began at the latest offset is deleted",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3, 4},
		fix:    (*scene).coverGap,
		before: (*scene).beginAtLatest,
		happen: func(s *scene) {
			s.awaitProperties("bronze/orders")
			s.moveAway("bronze/orders")
			s.put(s.change("c", 4))
		},
	},
	{
		name:   "only bronze is deleted",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3, 4},
		fix:    (*scene).coverGap,
		happen: func(s *scene) {
			s.loseBronze(4)
			s.refusesRebuild("would lose 3 rows")
		},
	},
	{
		name:   "silver is deleted after the loss of bronze was accepted",
		notice: "bronze-expired",
		rows:   []int{1, 2, 3, 4},
		fix:    (*scene).coverGap,
		happen: func(s *scene) {
			s.loseBronze(4)
			_, acceptance, _ := strings.Cut(s.awaitReport("bronze-gap"), "# To accept")
			s.follow(acceptance)
			s.awaitHealthy()
			s.whileStopped(func() { s.moveAway(s.table) })
			s.awaitRows(4)
		},
	},
	{
		name:   "bronze is deleted after a dead letter was resolved",
		notice: "bronze-gap",
		rows:   []int{1, 2, 3, 4, 5},
		happen: func(s *scene) {
			s.put(keyless(s.change("c", 4)))
			s.awaitLetters(1, 0, 0)
			s.run(0, "table", "rebuild", s.table, "--yes", "silver.keys=id")
			s.awaitLetters(0, 1, 0)
			s.loseBronze(5)
		},
		fix: func(s *scene) {
			s.coverGap()
			s.put(garbage()) // its dismissal shows that the states of the letters were saved after the rebuild
			s.awaitLetters(1, 1, 0)
			s.run(0, "connector", "letters", s.connector, "--dismiss")
		},
	},
	{
		name:   "a new table begins on expired bronze",
		notice: "bronze-expired",
		rows:   []int{1, 2, 3},
		fix:    (*scene).coverGap,
		happen: func(s *scene) {
			s.run(0, "connector", "put", "shop", "--patch", "bronze.retention.ms=1")
			s.awaitBronze(0)
			s.table = "silver/other"
			s.run(0, "connector", "put", "shop", "--patch", "bronze.retention.ms=3600000", "silver.path="+s.table)
			s.put(s.change("u", 2))
			s.awaitLastMerged()
			s.run(0, "connector", "put", "total", "--patch", s.goldQuery())
		},
	},
}
