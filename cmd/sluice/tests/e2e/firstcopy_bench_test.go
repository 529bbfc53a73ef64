//go:build real

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// createLineitem creates a table like that of TPC-H, with 16 columns and about 136 bytes a row. Its parameter is the number of rows.
const createLineitem = `
CREATE TABLE lineitem (l_orderkey bigint, l_partkey int, l_suppkey int, l_linenumber int, l_quantity numeric(15,2),
	l_extendedprice numeric(15,2), l_discount numeric(15,2), l_tax numeric(15,2), l_returnflag char(1), l_linestatus char(1),
	l_shipdate date, l_commitdate date, l_receiptdate date, l_shipinstruct varchar(25), l_shipmode varchar(10), l_comment varchar(44));
SELECT setseed(0.5);
INSERT INTO lineitem SELECT n / 4, random() * 200000, random() * 10000, n %% 4, 1 + floor(random() * 50), 900 + random() * 100000,
	random() / 10, random() * 0.08, (ARRAY['A', 'N', 'R'])[1 + floor(random() * 3)], (ARRAY['F', 'O'])[1 + floor(random() * 2)],
	date '1992-01-01' + (random() * 2500)::int, date '1992-01-01' + (random() * 2500)::int, date '1992-01-01' + (random() * 2500)::int,
	(ARRAY['DELIVER IN PERSON', 'COLLECT COD', 'NONE', 'TAKE BACK RETURN'])[1 + floor(random() * 4)],
	(ARRAY['AIR', 'FOB', 'MAIL', 'RAIL', 'REG AIR', 'SHIP', 'TRUCK'])[1 + floor(random() * 7)],
	left(md5(n::text), 10 + (random() * 22)::int)
FROM generate_series(1, %d) AS n;
ALTER TABLE lineitem ADD PRIMARY KEY (l_orderkey, l_linenumber);
ANALYZE lineitem;`

// plainCopyScript streams a table into a Delta table, without keys or events. The CPU time that it reports excludes the start of Python
// and its imports.
const plainCopyScript = `
import json, sys, time
import connectorx, deltalake, pyarrow

url, path = sys.argv[1:]
began = time.process_time()
deltalake.write_deltalake(path, connectorx.read_sql(url, "SELECT * FROM lineitem", return_type="arrow_stream"))
seconds = time.process_time() - began
peak = next(int(line.split()[1]) for line in open("/proc/self/status") if line.startswith("VmHWM:"))
rows = sum(pyarrow.table(deltalake.DeltaTable(path).get_add_actions())["num_records"].to_pylist())
print(json.dumps({"Seconds": seconds, "PeakKB": peak, "Rows": rows}))
`

// copyCost is what the copy of a table has used, without the work of the database.
type copyCost struct {
	cpuSeconds, diskMB, peakMB float64
}

func (c copyCost) String() string {
	return fmt.Sprintf("%.1f CPU seconds, %.0f MB on disk, peak memory %.0f MB", c.cpuSeconds, c.diskMB, c.peakMB)
}

// BenchmarkFirstCopy compares the first copy of a PostgreSQL table by sluice mirror with a plain copy by connectorx and delta-rs.
// SLUICE_BENCH_COPY_ROWS lists the sizes of the table, separated by commas.
func BenchmarkFirstCopy(b *testing.B) {
	python := os.Getenv("SLUICE_PLAIN_COPY")
	if python == "" {
		b.Skip("SKIPPED: SLUICE_PLAIN_COPY does not name a Python with connectorx and delta-rs (.ci/stack/install plain-copy)")
	}

	for size := range strings.SplitSeq(cmp.Or(os.Getenv("SLUICE_BENCH_COPY_ROWS"), "1000000,10000000"), ",") {
		rows, err := strconv.ParseInt(size, 10, 64)
		if err != nil {
			b.Fatalf("SLUICE_BENCH_COPY_ROWS: %v", err)
		}

		b.Run(size, func(b *testing.B) {
			d := benchPostgres(b)
			d.exec(fmt.Sprintf(createLineitem, rows))

			for b.Loop() {
				plain := d.plainCopy(b, python, rows)
				d.figure("first copy of %d rows by connectorx and delta-rs: %v", rows, plain)
				ours := d.firstCopy(b, rows)
				d.figure("first copy of %d rows by Sluice: %v", rows, ours)
				d.figure("first copy of %d rows, ratios: CPU time %.1f, disk %.1f, peak memory %.1f", rows,
					ours.cpuSeconds/plain.cpuSeconds, ours.diskMB/plain.diskMB, ours.peakMB/plain.peakMB)
			}
		})
	}
}

func (d *benchDatabase) plainCopy(b *testing.B, python string, rows int64) copyCost {
	dir := b.TempDir()
	cmd := exec.CommandContext(b.Context(), python, "-c", plainCopyScript, d.url, dir)
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		b.Fatal(err)
	}

	var result struct {
		Seconds      float64
		PeakKB, Rows int64
	}
	if err := json.Unmarshal(output, &result); err != nil || result.Rows != rows {
		b.Fatalf("the plain copy of %d rows printed %q: %v", rows, output, err)
	}
	return copyCost{cpuSeconds: result.Seconds, diskMB: directoryMegabytes(b, dir), peakMB: float64(result.PeakKB >> 10)}
}

// settleTime is how long the files of silver must stay the same before it counts as idle.
const settleTime = 5 * time.Second

// firstCopy mirrors the table until silver has all rows and its files have stopped changing, so that the cost includes the final
// compactions of silver.
func (d *benchDatabase) firstCopy(b *testing.B, rows int64) copyCost {
	dir, rest := b.TempDir(), ports.Address(b)
	bucket, err := stores.Open(b.Context(), dir)
	if err != nil {
		b.Fatal(err)
	}
	defer bucket.Close()

	n := &node{args: []string{"mirror", d.url, "--data", dir, "--rest-listen", rest, "--peer-listen", ports.Address(b)}}
	n.args = append(n.args, "slot.name=sluice_shop") // An earlier round has left this slot.
	began := time.Now()
	n.start(b)
	defer n.Kill()

	var table *delta.Table
	var newest *delta.Snapshot
	var changed, complete time.Time
	proc.Eventually(b, benchTimeout, "silver has all rows and is idle", func() (bool, string) {
		if !n.running() {
			b.Fatal("the mirror has ended")
		}

		if table == nil {
			opened, err := delta.Open(b.Context(), bucket, "lake/silver/shop.public.lineitem")
			if err != nil {
				return false, err.Error()
			}
			table = opened
		}

		snapshot, err := table.Snapshot(b.Context())
		if err != nil {
			return false, err.Error()
		}

		// The version would not do here, because silver also commits its progress whenever bronze has been compacted.
		if newest == nil || snapshot.SizeBytes() != newest.SizeBytes() {
			changed = time.Now()
		}
		newest = snapshot
		copied, _ := snapshot.NumRecords()
		if copied == rows && complete.IsZero() {
			complete = time.Now()
		}
		return copied == rows && time.Since(changed) > settleTime, fmt.Sprint(copied, " rows")
	})

	d.figure("first copy of %d rows by Sluice: %.0f rows a second", rows, float64(rows)/complete.Sub(began).Seconds())
	lake := filepath.Join(dir, "lake")
	d.figure("first copy of %d rows by Sluice: bronze takes %.0f MB; silver takes %.0f MB, of which %d MB are current, after %d commits", rows,
		directoryMegabytes(b, filepath.Join(lake, "bronze")), directoryMegabytes(b, filepath.Join(lake, "silver")),
		newest.SizeBytes()>>20, newest.Version+1)
	cost := copyCost{cpuSeconds: n.cpu(b).Seconds(), diskMB: directoryMegabytes(b, dir), peakMB: float64(n.megabytes(b, "VmHWM"))}
	perDelete := d.deleteHalf(b, n, table, rows)
	perCopy := cost.cpuSeconds / float64(rows)
	d.figure("deleting half of %d rows: %.1f CPU µs a row, %.1f times as much as copying it", rows, perDelete*1e6, perDelete/perCopy)
	return cost
}

// deleteHalf deletes every other row of the table that a mirror has copied, and returns the mirror's CPU seconds for each.
func (d *benchDatabase) deleteHalf(b *testing.B, mirror *node, table *delta.Table, rows int64) float64 {
	before, deleted := mirror.cpu(b), rows/2
	d.exec("DELETE FROM lineitem WHERE l_linenumber % 2 = 0")
	proc.Eventually(b, benchTimeout, "silver has lost the rows", func() (bool, string) {
		snapshot, err := table.Snapshot(b.Context())
		if err != nil {
			return false, err.Error()
		}
		left, _ := snapshot.NumRecords()
		return left == rows-deleted, fmt.Sprint(left, " rows")
	})

	time.Sleep(settleTime) // for the compactions that drop them
	return (mirror.cpu(b) - before).Seconds() / float64(deleted)
}

// directoryMegabytes returns the size of all files below dir. It skips files that are deleted in the meantime.
func directoryMegabytes(b *testing.B, dir string) float64 {
	var bytes int64
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}
	return float64(bytes) / (1 << 20)
}
