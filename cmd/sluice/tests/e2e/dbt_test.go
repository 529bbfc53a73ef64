//go:build real

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

// TestDbtRecipes runs the project of docs/dbt.md while partitions catch up one after another, and while their node is killed.
func TestDbtRecipes(t *testing.T) {
	if os.Getenv("SLUICE_DBT") == "" {
		t.Skip("SKIPPED: SLUICE_DBT names no directory; `.ci/stack/dbt` installs it, .ci/real sets it")
	}

	t.Run("directory", func(t *testing.T) { followDbtPage(t, nil) })
	t.Run("bucket", func(t *testing.T) { followDbtPage(t, s3.Start(t, "minio")) })
}

const (
	dbtOrders     = "shop.public.orders"
	dbtPartitions = 4
)

func followDbtPage(t *testing.T, server *s3.Server) {
	shop := &dbtShop{Broker: broker.Start(t), totals: map[int]int{}, ends: map[int32]int64{}, began: time.Now()}
	shop.Topic(dbtOrders, dbtPartitions)
	shop.Topic("clicks", dbtPartitions)

	n := newNode(t, shop.Servers())
	t.Setenv("SLUICE_URL", n.rest)
	if server != nil {
		for name, value := range server.Env() {
			t.Setenv(name, value)
		}
		n.lake = server.URL("lake")
		n.env = []string{"SLUICE_LAKE_URL=" + n.lake}
	}

	n.start(t)
	n.ready(t)
	const create = "connector create %s connector.class=LakehouseSink commit.interval.ms=500 commit.cost.limit=0 topics=%s"
	mustSluice(t, strings.Fields(fmt.Sprintf(create, "shop-lake", dbtOrders))...)
	mustSluice(t, strings.Fields(fmt.Sprintf(create, "clicks", "clicks cdc.format=append bronze.enabled=false"))...)

	awaitAnswer := func(query string, want int) {
		proc.Eventually(t, 2*time.Minute, query, func() (bool, string) {
			out, _ := sluice(t, "sql", "--output", "csv", query)
			return strings.Contains(out, fmt.Sprintf("\n%d\n", want)), out
		})
	}

	catchUp := func() {
		n.caughtUp(t, "shop-lake", ends{dbtOrders: shop.ends}, feeds{"silver/" + dbtOrders: {dbtOrders}}, 2*time.Minute)
		awaitAnswer("SELECT count(*) FROM silver.clicks", shop.clicks)
	}

	// The first run finds only rows without a load time.
	for partition := range dbtPartitions {
		shop.send(partition)
	}
	catchUp()

	page := string(expect.Must(os.ReadFile("../../../../docs/dbt.md")))
	put := regexp.MustCompile(`connector put .*`).FindString(strings.ReplaceAll(page, "\\\n", ""))
	mustSluice(t, strings.Fields(put)...)
	awaitAnswer(`SELECT count(_cdc_loaded_at) FROM silver."`+dbtOrders+`"`, 0)
	project := newDbtProject(t, page, n.lake, server)
	project.run("dbt run && dbt source freshness")

	for partition := range dbtPartitions {
		done := make(chan struct{})
		go func() {
			defer close(done)
			project.run("dbt run")
		}()
		t.Cleanup(func() { <-done })

		shop.send(partition)
		if partition == 2 {
			n.Kill()
			n.start(t)
		}
		shop.sendUntil(done, partition)
	}

	n.ready(t)
	catchUp()
	for _, command := range regexp.MustCompile(`(?m)^    dbt .*`).FindAllString(page, -1) {
		project.run(command)
	}
	project.compare(shop)
}

// dbtShop writes orders and clicks. Their times follow their offsets, so a partition that is behind delivers older changes.
type dbtShop struct {
	*broker.Broker
	began  time.Time
	totals map[int]int // by the id of an order
	ends   map[int32]int64
	clicks int
}

// send inserts, updates and deletes orders of one partition, and adds as many clicks.
func (s *dbtShop) send(partition int) {
	p := int32(partition)
	var records []*kgo.Record
	for range 600 {
		offset := int(s.ends[p])
		s.ends[p]++
		s.clicks++

		id := offset*dbtPartitions + partition
		change := cdctest.Event{LSN: id + 1, TsMs: s.began.UnixMilli() + int64(offset), Table: "orders"}
		if older := offset/5*dbtPartitions + partition; offset%3 == 0 && s.totals[older] > 0 {
			id = older
			change.Op = []string{"u", "d"}[offset%2]
		}

		if change.Op == "d" {
			delete(s.totals, id)
			change.Before = cdctest.ID(id)
		} else {
			s.totals[id] = change.LSN
			change.After = fmt.Sprintf(`{"id":%d,"total":%d}`, id, change.LSN)
		}
		records = append(records, broker.Rec(dbtOrders, p, cdctest.ID(id), change.String()), broker.Rec("clicks", p, "", cdctest.ID(s.clicks)))
	}

	s.Put(records...)
}

func (s *dbtShop) sendUntil(done <-chan struct{}, partition int) {
	for {
		select {
		case <-done:
			return
		case <-time.After(300 * time.Millisecond):
			s.send(partition)
		}
	}
}

type dbtProject struct {
	t   *testing.T
	dir string
}

// newDbtProject saves the files of the page. It adds the model by_source_time, against which the page warns.
func newDbtProject(t *testing.T, page, lake string, server *s3.Server) dbtProject {
	files := map[string]string{}
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(?:#|--) (\\S+)\n(.*?)```").FindAllStringSubmatch(page, -1) {
		name, text := block[1], block[2]
		if files[name] == "" {
			files[name] = strings.ReplaceAll(text, "/srv/lake", lake)
		} else if server != nil {
			expect.Contains(t, text, "endpoint: localhost:9000")
			files[name] += strings.ReplaceAll(text, "localhost:9000", strings.TrimPrefix(server.Endpoint, "http://"))
		}
	}

	files["models/by_source_time.sql"] = strings.ReplaceAll(files["models/orders.sql"], "_cdc_loaded_at", "_cdc_timestamp")

	p := dbtProject{t, t.TempDir()}
	for name, text := range files {
		p.save(name, text)
	}
	return p
}

func (p dbtProject) save(name, text string) {
	path := filepath.Join(p.dir, name)
	expect.NoError(p.t, os.MkdirAll(filepath.Dir(path), 0o755))
	expect.NoError(p.t, os.WriteFile(path, []byte(text), 0o644))
}

func (p dbtProject) run(command string) {
	home := os.Getenv("SLUICE_DBT")
	cmd := exec.CommandContext(p.t.Context(), "/bin/sh", "-c", command)
	cmd.Dir = p.dir
	cmd.Env = append(os.Environ(), "HOME="+home, "PATH="+home+"/venv/bin", "DO_NOT_TRACK=1", "AWS_EC2_METADATA_DISABLED=true")
	if out, err := cmd.CombinedOutput(); err != nil {
		p.t.Errorf("%s: %v\n%s", command, err, out)
	}
}

// compare compares the models with what was sent, and in all columns with silver. A test of dbt fails if its query returns a row.
func (p dbtProject) compare(shop *dbtShop) {
	var sent []byte
	for id, total := range shop.totals {
		sent = fmt.Appendf(sent, "%d,%d\n", id, total)
	}
	p.save("sent.csv", string(sent))

	for name, queries := range map[string][2]string{
		"sent_orders":   {"select id, total from {{ ref('orders') }}", "from read_csv('sent.csv', header=false)"},
		"sent_clicks":   {"select id from {{ ref('clicks') }}", fmt.Sprintf("from generate_series(1, %d)", shop.clicks)},
		"silver_orders": {"from {{ ref('orders') }}", "from {{ source('silver', 'orders') }} where _cdc_deleted is not true"},
		"silver_clicks": {"from {{ ref('clicks') }}", "from {{ source('silver', 'clicks') }}"},
		"rows_are_late": {"select count(*) > 0 from {{ ref('orders') }} anti join {{ ref('by_source_time') }} using (id)", "select true"},
	} {
		p.save("tests/"+name+".sql", fmt.Sprintf("(%[1]s except all %[2]s) union all (%[2]s except all %[1]s)", queries[0], queries[1]))
	}

	p.run("dbt test")
	expect.Contains(p.t, string(expect.Must(os.ReadFile(filepath.Join(p.dir, "logs/dbt.log")))), "PASS=5")
	p.t.Logf("compared %d orders and %d clicks", len(shop.totals), shop.clicks)
}
