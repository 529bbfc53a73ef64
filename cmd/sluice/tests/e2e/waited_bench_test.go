//go:build real

package e2e

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/big"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// BenchmarkWaitedFor times the work that people wait for, as they call it, beside DuckDB on the same files and Polars for the export. It
// fails if their results differ. SLUICE_BENCH_ROWS lists the numbers of orders, and SLUICE_BENCH_WORK is a pattern for the names of work.
func BenchmarkWaitedFor(b *testing.B) {
	if os.Getenv("READERS_HOME") == "" || os.Getenv("SLUICE_DEBEZIUM") == "" {
		b.Skip("SKIPPED: READERS_HOME and SLUICE_DEBEZIUM do not name DuckDB and Debezium")
	}
	wanted := regexp.MustCompile(os.Getenv("SLUICE_BENCH_WORK"))

	for i, start := range []func(*testing.B, *benchDatabase) *node{startWaitedMirror, startWaitedSink} {
		for size := range strings.SplitSeq(cmp.Or(os.Getenv("SLUICE_BENCH_ROWS"), "100000,1000000"), ",") {
			name := []string{"mirror/", "debezium/"}[i] + size
			b.Run(name, func(b *testing.B) {
				s := newWaitedSite(b, expect.Must(strconv.Atoi(size)), start)
				s.awaitRest(15 * time.Second)

				for _, w := range slices.Concat(s.searches(), s.queries(), s.rewrites()) {
					if wanted.MatchString(w.name) {
						fmt.Printf("FIGURE %s, %s: %s (machine: %s)\n", name, w.name, s.compare(w), loadAverage())
					}
				}
			})
		}
	}
}

// waitedWork is done by Sluice and by a peer, once in each round.
type waitedWork struct {
	name string
	ours func(round int) outcome
	peer func(round int) peerJob
}

// compare returns the medians of three rounds. The peer goes first, since an erasure removes what it looks for.
func (s *waitedSite) compare(w waitedWork) string {
	var ours, theirs []outcome
	for round := range 3 {
		theirs = append(theirs, s.peer(w.peer(round)))
		ours = append(ours, w.ours(round))
		expect.Equal(s.b, resultOf(ours[round]), resultOf(theirs[round]), w.name)
		expect.Equal(s.b, len(ours[round].Rows) > 0, true, w.name, "has a result")
	}

	median := func(all []outcome) outcome {
		return slices.SortedFunc(slices.Values(all), func(a, b outcome) int { return cmp.Compare(a.Seconds, b.Seconds) })[1]
	}
	a, z := median(ours), median(theirs)
	return fmt.Sprintf("Sluice %.2f s and %d MB, peer %.2f s and %d MB, ratio %.1f", a.Seconds, a.Megabytes, z.Seconds, z.Megabytes,
		a.Seconds/z.Seconds)
}

// resultOf returns the first three columns of a result, with one spelling for each number.
func resultOf(o outcome) (rows []string) {
	for _, row := range o.Rows {
		cells := slices.Clone(row[:min(len(row), 3)])
		for i, cell := range cells {
			if number, ok := new(big.Rat).SetString(cell); ok {
				cells[i] = number.RatString()
			}
		}
		rows = append(rows, strings.Join(cells, ","))
	}

	return rows
}

// submatches returns the groups of each match of a pattern.
func submatches(pattern, text string) (rows [][]string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		rows = append(rows, match[1:])
	}
	return rows
}

func sameJob(job peerJob) func(int) peerJob { return func(int) peerJob { return job } }

func hasKey(id int) string { return fmt.Sprintf(`contains(decode(kafka_key), '{"id":%d}')`, id) }

// searches returns table why, and the searches of the console in bronze.
func (s *waitedSite) searches() []waitedWork {
	page, id := browser.Start(s.b).Open(s.b, s.rest+"/console/create", browser.Look{}), s.orders/2
	search := func(name, filter, condition string) waitedWork {
		const script = `import("/assets/record-query.js")
			.then((m) => m.readRecords({query: 'bronze."shop.public.orders"', columns: [{name: "key_schema"}]}, %s))
			.then((found) => found.records.map((r) => [String(r.partition), String(r.offset)]))`
		const query = `SELECT "partition", "offset" FROM (FROM events WHERE %s ORDER BY kafka_timestamp DESC, "offset" DESC, "partition" DESC
			LIMIT 50)`

		inBrowser := func() (o outcome) {
			page.Eval(s.b, fmt.Sprintf(script, filter), &o.Rows)
			return o
		}
		return waitedWork{name, func(int) outcome { return s.measure(inBrowser) }, sameJob(peerJob{SQL: fmt.Sprintf(query, condition)})}
	}

	hasText := func(text string) string {
		return fmt.Sprintf(`contains(lower("after"), '%s') OR contains(lower("before"), '%[1]s')`, text)
	}
	email := s.query(fmt.Sprint("SELECT email FROM orders WHERE id = ", id)).Rows[0][0]

	why := func() outcome {
		var out bytes.Buffer
		o := s.command(&out, "table", "why", waitedSilver, "--key", fmt.Sprint("id=", id), "-o", "json")
		o.Rows = submatches(`(?s)"event": *"[^"]*-(\d+)".*?"status": *"(\w+)"`, out.String())
		return o
	}

	return []waitedWork{
		{"table why", func(int) outcome { return s.measure(why) },
			sameJob(peerJob{SQL: `SELECT "offset", "after"->>'status' FROM events WHERE ` + hasKey(id) + ` ORDER BY 1`})},
		search("search for a key", fmt.Sprintf(`{key: "%d"}`, id), hasKey(id)),
		search("search for a word", `{text: "porch"}`, hasText("porch")),
		search("search for a text with digits", fmt.Sprintf(`{text: %q}`, email), hasText(email)),
	}
}

// queries returns the work that reads silver.
func (s *waitedSite) queries() []waitedWork {
	query := func(name, sql string) waitedWork {
		return waitedWork{name, func(int) outcome { return s.measure(func() outcome { return s.query(sql) }) }, sameJob(peerJob{SQL: sql})}
	}

	return []waitedWork{
		query("newest order of each customer", `SELECT count(*), sum(id), sum(total) FROM
			(SELECT id, total, row_number() OVER (PARTITION BY customer ORDER BY placed DESC) AS n FROM orders) WHERE n = 1`),
		query("running sum", `SELECT count(*), max(n), sum(n) FROM
			(SELECT sum(total) OVER (PARTITION BY customer ORDER BY placed) AS n FROM orders)`),
		query("median", "SELECT status, median(customer) FROM orders GROUP BY status ORDER BY status"),
		query("first 20 by email", "SELECT * FROM orders ORDER BY email LIMIT 20"),
		s.gold("gold with many groups", "SELECT customer, count(*) AS n, sum(total) AS total FROM orders GROUP BY customer"),
		s.gold("gold with a join", `SELECT c.country, count(*) AS n, sum(o.total) AS total FROM orders o JOIN customers c ON c.id = o.customer
			GROUP BY c.country`),
		{"export as CSV", s.export, sameJob(peerJob{Exports: true, Check: "SELECT count(*), sum(id) FROM read_csv(OUTPUT)"})},
	}
}

// gold returns the first computation of a gold table.
func (s *waitedSite) gold(name, query string) waitedWork {
	const check = "SELECT count(*), sum(n), sum(total) FROM "
	ours := func(round int) outcome {
		connector := fmt.Sprint(strings.ReplaceAll(name, " ", "_"), round)
		path := "gold/" + connector
		o := s.measure(func() outcome {
			s.put(s.b, connector, map[string]string{"connector.class": "LakehouseGold", "gold.query": query})
			proc.Eventually(s.b, benchTimeout, path+" has rows", func() (bool, string) {
				table, err := s.snapshot(path)
				return err == nil && table.NumFiles() > 0, fmt.Sprint(err)
			})
			return outcome{}
		})

		o.Rows = s.query(check + "gold." + connector).Rows
		s.command(io.Discard, "connector", "delete", connector)
		s.command(io.Discard, "table", "drop", path, "--yes")
		return o
	}

	job := peerJob{SQL: "COPY (" + query + ") TO OUTPUT (FORMAT parquet)", Check: check + "read_parquet(OUTPUT)"}
	return waitedWork{name, ours, sameJob(job)}
}

func (s *waitedSite) export(int) outcome {
	file := expect.Must(os.Create(s.lake + ".csv"))
	defer file.Close()

	o := s.measure(func() outcome { return s.command(file, "sql", "-o", "csv", "SELECT * FROM orders") })
	o.Rows = s.peer(peerJob{Check: "SELECT count(*), sum(id) FROM read_csv('" + file.Name() + "')"}).Rows
	return o
}

// rewrites returns a rebuild and the erasures.
func (s *waitedSite) rewrites() []waitedWork {
	const check = "SELECT count(*), sum(id), sum(version) FROM "
	rebuild := func(int) outcome {
		o := s.measure(func() outcome { return s.command(io.Discard, "table", "rebuild", waitedSilver, "--yes") })
		o.Rows = s.query(check + "orders").Rows
		return o
	}

	// The peer leaves the decimals and the times as the events spell them.
	newestRows := func(int) peerJob {
		structure := s.peer(peerJob{SQL: `SELECT json_group_structure("after"::JSON) FROM (FROM events LIMIT 1000)`}).Rows[0][0]
		return peerJob{
			SQL: `COPY (SELECT unnest(from_json("after", '` + structure + `')) FROM events SEMI JOIN
				(SELECT "partition", max("offset") AS "offset" FROM events GROUP BY kafka_key, "partition") USING ("partition", "offset")
				WHERE operation IN ('c', 'r', 'u')) TO OUTPUT (FORMAT parquet, COMPRESSION zstd)`,
			Check: check + "read_parquet(OUTPUT)",
		}
	}

	return []waitedWork{
		{"rebuild", rebuild, newestRows},
		s.erasure("erasing a copied row", s.orders/3),
		s.erasure("erasing a newer row", s.orders-9),
	}
}

// erasure returns the erasure of one order in each round.
func (s *waitedSite) erasure(name string, firstID int) waitedWork {
	ours := func(round int) outcome {
		var out bytes.Buffer
		key := fmt.Sprint("id=", firstID+round)
		o := s.measure(func() outcome { return s.command(&out, "table", "erase", waitedSilver, "--key", key, "--yes") })
		o.Rows = submatches(`done; 1 key, (\d+) record`, out.String())
		return o
	}

	peer := func(round int) peerJob {
		id := firstID + round
		return peerJob{
			Removals: []peerRemoval{{s.files(waitedBronze), hasKey(id)}, {s.files(waitedSilver), fmt.Sprint("id = ", id)}},
			Check:    "SELECT count(*) FROM events WHERE " + hasKey(id),
		}
	}
	return waitedWork{name, ours, peer}
}
