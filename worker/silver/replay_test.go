package silver_test

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/replay"
)

// player makes events of the simulated source's changes for package replay, in the order in which they arrive.
type player struct {
	lineages *fold.Lineages
	source   *fold.SourceLineage
	read     map[string]int64 // the complete snapshots of PostgreSQL: the LSN, and the time of their rows
	events   []*replay.Event
}

func newPlayer() *player {
	l := fold.NewLineages()
	return &player{lineages: l, source: l.Source("sim"), read: map[string]int64{}}
}

func simHash(key connectors.Row) fold.Hash {
	if key.IsZero() {
		return fold.Hash{}
	}
	return fold.Sum(fold.AppendCanonical(nil, &key.Values[0]))
}

// first returns the position of a change in the first transaction after a snapshot, in any partition: just after the snapshot's rows.
func (p *player) first(c *connectors.Change) connectors.Position {
	best := ""
	for lsn, ts := range p.read {
		if lsn >= string(c.Position[8:16]) && ts <= c.SourceTsNs+60e9 && (best == "" || lsn < best) {
			best = lsn
		}
	}

	if best == "" {
		return c.Position
	}
	return connectors.Position(binary.BigEndian.AppendUint64(nil, binary.BigEndian.Uint64([]byte(best))+1)) + c.Position[8:]
}

func (p *player) add(changes ...connectors.Change) {
	for i := range changes {
		if c := &changes[i]; c.Op == connectors.Read && c.Snapshot != connectors.SnapshotIncremental && len(c.Position) == 25 {
			p.read[string(c.Position[:8])] = c.SourceTsNs
		}
	}

	for _, c := range changes {
		if c.Kind == connectors.Tombstone {
			continue
		}
		part := p.lineages.Part(c.Record.Topic, c.Record.Partition, "sim")
		if c.Position.First() {
			c.Position = p.first(&c)
		}

		epoch, _ := p.source.Assign(part, &c)
		e := &replay.Event{
			Key:   simHash(c.Key),
			Stamp: fold.StampOf(&c, epoch, 1),
			Op:    c.Op,
			TsUs:  c.SourceTsNs / 1000,
			From:  simHash(c.OldKey()),
			To:    simHash(c.NewKey()),
		}
		if c.Op != connectors.Read && c.PosQuality != connectors.OffsetOnly {
			e.Tx = fold.TxKey(&c)
		}

		image := func(r connectors.Row) *fold.Image {
			return &fold.Image{Vals: r.Values, Stamp: e.Stamp, Meta: fold.Meta{Op: "?cudr"[c.Op]}}
		}
		if !c.After.IsZero() {
			e.Image = image(c.After)
		}
		if c.BeforeQuality == connectors.BeforeFull {
			e.Before = image(c.Before)
		}

		p.events = append(p.events, e)
		if c.Snapshot == connectors.SnapshotLastInCollection {
			end := fold.Event{Stamp: e.Stamp.SnapshotEnd(), Op: connectors.Truncate, TsUs: e.TsUs}
			p.events = append(p.events, &replay.Event{Snapshot: true, Event: end})
		}
	}
}

// rows returns the rows that result from the events so far.
func (p *player) rows(mode simMode) []*replay.Row {
	events := make([]*replay.Event, len(p.events))
	for i, e := range p.events {
		c := *e
		events[i] = &c
	}
	return replay.Replay(events, replay.Rules{Behind: mode.postgres})
}

// rowLines formats rows as the oracle does: the current ones or, if ns is set, those at that time.
func rowLines(rows []*replay.Row, ns int64) []string {
	var out []string
	for _, r := range rows {
		if us := ns / 1000; (ns == 0 && r.EndBy != nil) || (ns != 0 && (r.FromUs > us || (r.EndBy != nil && r.EndUs <= us))) {
			continue
		}
		body, tags := "null", "null"
		if v := r.Image.Vals[2]; v.State == connectors.Present {
			body = fmt.Sprintf("%q", v.Str)
		}

		if v := r.Image.Vals[3]; v.State == connectors.Present {
			var l []string
			for _, k := range v.Kids() {
				l = append(l, fmt.Sprintf("%q", k.Str))
			}
			tags = "[" + strings.Join(l, ",") + "]"
		}

		out = append(out, fmt.Sprintf(`{"a":%d,"body":%s,"id":%d,"tags":%s}`, r.Image.Vals[1].Int, body, r.Image.Vals[0].Int, tags))
	}

	sort.Strings(out)
	return out
}

// TestReplay plays the histories of the simulated sources, whatever the order of arrival: the rows are those of the
// database, now and at each commit.
func TestReplay(t *testing.T) {
	for name, mode := range historyModes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 11))
				s := newSource(rng, mode)
				for range rapid.IntRange(1, 40).Draw(t, "steps") {
					s.step()
				}

				want := s.lines()
				s.publish()
				in := interleaveParts(rng, s.parts)
				p := newPlayer()
				p.add(in...)
				rows := p.rows(mode)
				if d := diff(rowLines(rows, 0), want); d != "" {
					t.Fatalf("%s%s", d, history(in, d))
				}
				if mode.window {
					return // such a snapshot shows rows before they were created
				}

				for _, c := range s.commits {
					if d := diff(rowLines(rows, c.ts), c.rows); d != "" {
						t.Fatalf("as of %d:\n%s%s", c.ts, d, history(in, d))
					}
				}
			})
		})
	}
}

// TestMergesEqualReplay reads the sources in order through one partition. After each merge, in any batching, the table must
// equal a replay of the events so far.
func TestMergesEqualReplay(t *testing.T) {
	modes := historyModes()
	modes["any"] = simMode{any: true}

	for name, mode := range modes {
		if mode.bare || mode.window {
			continue
		}

		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 12))
				mode := mode.draw(rng, 2)
				mode.parts = 1
				mode.late = false
				mode.window = false
				mode.bare = false
				mode.nulls = false
				mode.repeats = mode.repeats && mode.engine == "" // package replay counts a repeat at a shared position as a new event
				s := newSource(rng, mode)
				for range rapid.IntRange(1, 24).Draw(t, "steps") {
					s.step()
				}

				s.publish()
				in := s.parts[0]
				conf := sinkConfig()
				conf.SilverSCDType = 1 + rng.IntN(2)
				r := &simRun{t: t, rng: rng, conf: conf, b: mem.New("lake")}

				p := newPlayer()
				for at := 0; at < len(in); {
					n := min(len(in)-at, 1+rng.IntN(1+rng.IntN(40)))
					r.merge(fmt.Sprint("bronze/", at), in[at:at+n])
					p.add(in[at : at+n]...)
					at += n
					var got []string
					for _, l := range tableRows(r) {
						if conf.SilverSCDType == 1 || strings.Contains(l, `"__END_AT":null`) {
							got = append(got, dataOnly(t, l))
						}
					}

					slices.Sort(got)
					if d := diff(got, rowLines(p.rows(mode), 0)); d != "" {
						t.Fatalf("%+v, SCD %d, after %d of %d events:\n%s%s", mode, conf.SilverSCDType, at, len(in), d, history(in[:at], d))
					}
				}
			})
		})
	}
}

func tableRows(r *simRun) []string {
	if !tableThere(r.b) {
		return nil
	}
	return liveRows(r.t, r.b)
}
