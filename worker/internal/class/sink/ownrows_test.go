package sink

import (
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
)

func TestEachInputOfACopyChangesItsDigest(t *testing.T) {
	t.Parallel()
	ctx, lake := t.Context(), mem.New("lake")
	table, err := delta.Create(ctx, lake, "silver/t", bronze.TableOptions("t"))
	if err != nil {
		t.Fatal(err)
	}

	records, err := delta.Create(ctx, lake, "bronze/t", bronze.TableOptions("t"))
	if err != nil {
		t.Fatal(err)
	}

	seen := map[int64]bool{}
	for _, step := range []struct {
		name, txn, settings string
		from, to            int64
		isNew               bool
	}{
		{"the start", "other", "", -1, 1, true},
		{"an unrelated commit", "other", "", 1, 2, false},
		{"a filter", "other", "silver.filter=after.n>1", 2, 3, true},
		{"expired records", "sluice-begin/t/0", "", -1, 5, true},
		{"one more expired record", "sluice-begin/t/0", "", 5, 6, true},
		{"those of its second topic", "sluice-begin/u/0", "", -1, 7, true},
		{"those of another topic", "sluice-begin/t2/0", "", -1, 7, false},
	} {
		commit := records.NewCommit(records.Cached())
		commit.Progress(step.txn, step.from, step.to)
		if err := commit.Do(ctx).Err; err != nil {
			t.Fatal(err)
		}

		feeds := map[string][]string{"bronze/absent": {"absent"}, "bronze/t": {"t", "u"}}
		restore := Restore{Table: table.Cached(), Config: appendingSink(t, step.settings), Feeds: feeds}
		digest, err := restore.OwnRowsDigest(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if seen[digest] == step.isNew || digest < 0 {
			t.Errorf("after %s, the digest is %d, want a new one: %t", step.name, digest, step.isNew)
		}
		seen[digest] = true
	}
}

func TestEachHeldColumnChangesTheDigestOfACopy(t *testing.T) {
	t.Parallel()

	digests := map[int64]bool{}
	for _, approved := range []string{"*.n", "*.n,*.at", "*.n,*.zip", "*.n,*.at,*.tags,*.zip"} {
		s := newFilledScene(t, "columns.new=review columns.approved="+approved)
		restore := Restore{Table: s.newest(), Config: appendingSink(t, "")}
		digests[expect.Must(restore.OwnRowsDigest(t.Context()))] = true
	}
	expect.Equal(t, len(digests), 4)
}

func TestADamagedStateDoesNotPreventARebuild(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "")
	table := s.newest()
	for o, err := range s.lake.List(t.Context(), "s/", "") {
		expect.NoError(t, errors.Join(err, s.lake.Put(t.Context(), o.Key, []byte("damaged"))))
	}

	_, err := findingsOf(t.Context(), table)
	expect.NoError(t, err)
}

func TestOwnRowsAreNotUsedWithoutAConfigurationOrATopic(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, "")
	expect.Equal(t, Restore{Table: s.newest(), Config: s.sink.Sink}.UsesOwnRows(), false)
	expect.Equal(t, Restore{Table: s.newest(), topics: s.sink.Topics}.UsesOwnRows(), false)
}

func TestARefillNeedsANewBronzeTableOnlyIfThereIsOrWasOne(t *testing.T) {
	t.Parallel()

	for name, s := range map[string]*rebuildScene{
		"now":      newRebuildScene(t, ""),
		"formerly": newFilledScene(t, "").play("put " + noBronze),
		"never":    newRebuildScene(t, noBronze),
	} {
		text := s.sink.refillAdvice(t.Context(), s.node, s.plan())
		expect.Equal(t, strings.Contains(text, "u.bronze.path="), name != "never", name)
		expect.Equal(t, strings.Contains(text, "auto.offset.reset"), false, name)
	}
}

func TestLostRecordsAreBlamedOnTheFormatOnlyIfThatChanges(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "").play("no bronze of u")
	for format, want := range map[string]string{"append": "bronze no longer has their events from u", "debezium": keepAppending} {
		restore := RestoreFrom(s.newest(), s.with("cdc.format="+format).Sink, s.sink.Topics, s.Connectors)
		expect.Error(t, restore.checkRows(t.Context(), expect.Must(restore.readableFeeds(t.Context()))), want, format)
	}

	empty := newRebuildScene(t, "").play("imported")
	expect.NoError(t, Restore{Table: empty.newest()}.checkRows(t.Context(), nil))
}
