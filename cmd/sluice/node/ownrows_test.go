package node_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/cli"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
)

// clicks is a scene whose connector appends events with a masked email, of which bronze keeps none.
type clicks struct {
	*gapScene
	sent int
}

func (c *clicks) send(events int) {
	for range events {
		ref := fmt.Sprint(c.sent)
		if c.sent > 1 {
			ref = fmt.Sprintf(`"r-%d"`, c.sent)
		}
		c.broker.Put(broker.Rec(c.topic, int32(c.sent%2), "", fmt.Sprintf(`{"n":%d,"ref":%s,"email":"ann@a.org"}`, c.sent, ref)))
		c.sent++
	}
}

// run is like sluice for words that may contain spaces.
func (c *clicks) run(words ...string) string {
	var out strings.Builder
	env := []string{"HOME=" + c.dir, "SLUICE_URL=" + c.url}
	if code := cli.Main(cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out}, env, words, "v1"); code != 0 {
		return fmt.Sprintf("exit %d: %s", code, &out)
	}
	return out.String()
}

// awaitAnswer waits until a query returns one row with one number.
func (c *clicks) awaitAnswer(want int, query string) {
	c.t.Helper()
	proc.Eventually(c.t, time.Minute, query, func() (bool, string) {
		out := c.run("sql", "--lake", c.path(""), "-o", "json", query)
		return strings.HasSuffix(strings.TrimSpace(out), fmt.Sprintf(":%d}", want)), out
	})
}

func TestAppendedTableChangesWithoutItsRecords(t *testing.T) {
	for _, bronze := range []string{"bronze.retention.ms=1", "bronze.enabled=false"} {
		t.Run(bronze, func(t *testing.T) {
			t.Parallel()
			c := &clicks{gapScene: newGapScene(t, nil)}
			c.topic = "clicks"
			c.broker.Topic(c.topic, 2)
			c.send(2)
			c.create("cdc.format=append", bronze, "silver.columns.mask=email", "silver.columns.mask.salt=pepper")
			c.awaitAnswer(2, "SELECT count(*) FROM silver.clicks")
			c.send(8)
			c.awaitAnswer(10, "SELECT count(*) FROM silver.clicks")
			if strings.Contains(bronze, "retention") {
				c.awaitAnswer(0, "SELECT count(*) FROM bronze.clicks")
			}

			if out := c.sluice("table rebuild silver/clicks --dry-run"); !strings.Contains(out, "from its own rows") {
				t.Errorf("the dry run prints: %s", out)
			}

			rebuilt := make(chan string)
			go func() {
				rebuilt <- c.run("table", "rebuild", "silver/clicks", "--yes", "silver.columns.types=ref:string", "silver.partition.by=email")
			}()

			for out := ""; out == ""; {
				select {
				case out = <-rebuilt:
					t.Log(out)
				case <-time.After(10 * time.Millisecond):
					c.send(1)
				}
			}

			c.send(2)
			c.awaitAnswer(c.sent, "SELECT count(DISTINCT CAST(ref AS varchar)) FROM silver.clicks")
			c.awaitAnswer(c.sent, "SELECT count(*) FROM silver.clicks")
			c.awaitAnswer(1, "SELECT count(DISTINCT email) FROM silver.clicks")
			c.await("connector status shop", `\bok\b`)

			// Only Kafka has the addresses.
			if err := c.broker.DeleteRecords(c.topic, 0, 3); err != nil {
				t.Fatal(err)
			}
			refusal := c.run("table", "rebuild", "silver/clicks", "--yes", "--reveal", "silver.columns.mask=")
			advice := regexp.MustCompile(`\n *sluice (connector put .*silver.path=silver/\$\{topic\}(\w+).*)`).FindStringSubmatch(refusal)
			if advice == nil || !strings.Contains(refusal, "only hashes of email") || !strings.Contains(refusal, "offsets 3 to") {
				t.Fatalf("the removal of the mask prints: %s", refusal)
			}

			var words []string
			for _, word := range regexp.MustCompile(`(?:'[^']*'|\S)+`).FindAllString(advice[1], -1) {
				words = append(words, strings.ReplaceAll(word, "'", ""))
			}
			t.Log(refusal, c.run(append(words, "--reveal")...))
			c.awaitAnswer(c.sent-3, "SELECT count(*) FROM silver.clicks"+advice[2]+" WHERE email = 'ann@a.org'")
			c.awaitAnswer(c.sent, "SELECT count(*) FROM silver.clicks")
		})
	}
}
