package readertest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/gold"
)

// sendWithoutPrice merges an update of a source that has dropped the column price, and leaves gold as it is.
func (p *pipeline) sendWithoutPrice(id int) {
	p.offset++
	position := int(1e12 + p.offset)
	value := cdctest.Event{
		Op:     "u",
		After:  fmt.Sprintf(`{"id":%d,"site":"s9"}`, id),
		Fields: `{"field":"id","type":"int64"},{"field":"site","type":"string","optional":true}`,
		LSN:    position,
		Commit: position,
	}

	record := &connectors.Record{Topic: "t", Offset: p.offset, Key: []byte(cdctest.ID(id)), Value: value.Bytes()}
	p.bronze = append(p.bronze, []*connectors.Record{record})
	p.merge(len(p.bronze) - 1)
}

func TestGoldKeepsItsLastRightVersionWhenAColumnIsLost(t *testing.T) {
	const path, query = "gold/prices", "SELECT id, price FROM silver.t"
	masked := func(value string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte("pepper"+value))) }
	for name, c := range map[string]struct {
		query     string
		dismisses bool
		act       func(p *pipeline)
		want      string
		goesOn    bool
	}{
		"a restart":         {query: query, want: "map[1:1.5 2:2.5 3:3.5]"},
		"a dismissal":       {query: query, dismisses: true, want: "map[1:NULL 2:2.5 3:3.5]", goesOn: true},
		"a corrected query": {query: "SELECT id, site AS price FROM silver.t", want: "map[1:s9 2:s2 3:s0]", goesOn: true},
		"a mask": {
			query: query,
			want:  "map[1:NULL 2:" + masked("2.5") + " 3:" + masked("3.5") + "]",
			act: func(p *pipeline) {
				p.rebuild("silver.columns.mask=price", "silver.columns.mask.salt=pepper")
			},
		},
		"an erasure": {
			query: query,
			want:  "map[1:NULL 3:3.5]",
			act: func(p *pipeline) {
				p.erase(func(offset int64) bool { return offset == 2 })
				p.must(gold.DiscardCheckpoint(p.t.Context(), p.snapshot(path).Table()))
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPipeline(t, mem.New("lake"))
			p.maintainers = p.maintainers[:1] // Its query does not use the column.
			start := func(query string, dismisses bool) *gold.Maintainer {
				isDismissed := func(notice.Key) bool { return dismisses }
				k := expect.Must(gold.New(gold.Options{Connector: "g", Lake: p.lake, Path: path, Query: query, IsDismissed: isDismissed}))
				t.Cleanup(k.Close)
				return k
			}

			waits := func(k *gold.Maintainer) bool {
				_, err := k.Step(t.Context())
				if !errors.Is(err, gold.ErrColumnLost) {
					p.must(err)
				}
				return err != nil
			}

			k := start(query, false)
			p.send(p.upsert(1), p.upsert(2), p.upsert(3))
			expect.Equal(t, waits(k), false)
			p.sendWithoutPrice(1)
			p.updateGold()
			expect.Equal(t, waits(k), true)

			if c.act != nil {
				c.act(p)
			}
			k = start(c.query, c.dismisses)
			waits(k)
			_, prices, _ := p.prices(path)
			expect.Prints(t, prices, c.want)

			p.sendWithoutPrice(3)
			expect.Equal(t, waits(k), !c.goesOn)
		})
	}
}
