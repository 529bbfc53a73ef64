package simulation

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
)

// hideHeld follows the advice of a notice about held columns for the case that their values must stay hidden.
func (w *world) hideHeld(text, repair string) {
	first, _, _ := strings.Cut(repair, "\n")
	_, command, _ := strings.Cut(first, ": ")
	_, paths, masks := strings.Cut(command, " --mask ")

	switch unlisted := unlistAdvice.FindStringSubmatch(text); {
	case unlisted != nil:
		w.unlist(unlisted[1])
	case masks:
		w.mask(approval.Entries(paths)...)
	default:
		w.note("the operator runs %s: %v", command, w.runCommand("", command))
	}
}

// heldKeyAdvice finds the key among the columns that a table waits for. If it is renamed together with the masked column, a sink cannot
// tell the two apart.
var heldKeyAdvice = regexp.MustCompile(`--approve (?:\S+,)?([\w.]+\.id_\d+)`)

// unreviewed finds the columns that a notice lists without a suspicion.
var unreviewed = regexp.MustCompile(`[Tt]he columns? (\w+(?:, \w+)*) (?:is|are) awaiting review(?:\.|, and)`)

// approveHarmless approves the columns that only await a review and have no hidden values, and reports whether there were any.
func (w *world) approveHarmless() (found bool) {
	var notices []shownNotice
	_ = w.try("GET", "/sluice/v1/connectors/"+sinkName+"/notices", nil, &notices) // the next sample asks again

	for _, n := range notices {
		names := unreviewed.FindStringSubmatch(n.Text)
		if names == nil {
			continue
		}

		for name := range strings.SplitSeq(names[1], ", ") {
			pattern := regexp.MustCompile(`--approve (?:\S+,)?([\w.]+\.` + name + `)\b`).FindStringSubmatch(n.Repair)
			if pattern != nil && !strings.HasPrefix(name, "email") && !strings.HasPrefix(name, "ssn") {
				w.approve(pattern[1])
				found = true
			}
		}
	}

	return found
}

// approve lets the sink show a held column, as sluice connector columns does.
func (w *world) approve(pattern string) {
	list := append(approval.Entries(w.fixes[approval.ApprovedKey]), pattern)
	slices.Sort(list)
	err := w.configure(map[string]string{approval.ApprovedKey: strings.Join(slices.Compact(list), ",")})
	w.note("the operator approves %s: %v", pattern, err)
}

// mask adds some paths to the sink's lists of masks, as sluice connector columns does.
func (w *world) mask(paths ...string) {
	var props map[string]string
	err := w.try("GET", "/connectors/"+sinkName+"/config", nil, &props)

	patch := map[string]string{}
	for key, list := range props {
		if config.PlainKey(key) == config.MaskKey {
			all := slices.Sorted(slices.Values(append(approval.Entries(list), paths...)))
			patch[key] = strings.Join(slices.Compact(all), ",")
		}
	}

	for _, path := range paths {
		column, _, _ := strings.Cut(path, ".")
		w.advised[column] = true
	}

	if err == nil {
		err = w.configure(patch)
	}
	w.note("the operator masks %v: %v", paths, err)
}

// moveMaskedColumn renames the masked column without downtime: it adds a column, fills it, and drops the old one.
func (w *world) moveMaskedColumn(k kind) {
	w.db.migrate(k, func(t *table) {
		added := *t.column("email")
		added.number = w.db.next()
		added.name = fmt.Sprint("email_", added.number)
		t.columns = append(t.columns, added)
		t.rewrite("n", w.db.next())
	})
	w.wait(time.Duration(w.rand.IntN(15)) * time.Second)

	w.db.migrate(k, func(t *table) {
		old := t.column("email").number
		t.columns = slices.DeleteFunc(t.columns, func(c column) bool { return c.number == old })
	})
}

// renameMaskedAndAdd adds a harmless column in the migration that renames the masked one, so that a sink cannot tell them apart.
func (w *world) renameMaskedAndAdd(k kind) {
	w.db.migrate(k, func(t *table) {
		t.column("email").name = fmt.Sprint("email_", w.db.next())
		number := w.db.next()
		t.columns = append(t.columns, column{name: fmt.Sprint("x", number), number: number})
		t.rewrite(fmt.Sprint("x", number), 7)
	})
}

// TestColumnsThatNobodyHasNamed takes random migrations while the operator decides nothing, and checks two properties. Under review, silver
// has no column that the configuration does not name, and no object of silver or gold has a masked value (checkHidden). Under every
// setting, the tables equal the database once the operator has decided, so no value was lost in the meantime.
func TestColumnsThatNobodyHasNamed(t *testing.T) {
	harmless := []func(*world, kind){(*world).addColumn, (*world).addColumn, (*world).dropColumn, (*world).restart}
	guessed := append(slices.Clip(harmless), (*world).renameMaskedAndAdd, (*world).renameMaskedAndAdd)
	steps := map[approval.Mode][]func(*world, kind){
		approval.Allow:  harmless,
		approval.Guess:  guessed,
		approval.Review: append(slices.Clip(guessed), (*world).moveMaskedColumn, (*world).moveMaskedColumn),
	}

	for mode, steps := range steps {
		for _, seed := range simulated.Seeds(t, 1) {
			t.Run(fmt.Sprintf("%q/%d", mode, seed), func(t *testing.T) { runUndecided(t, seed, mode, steps) })
		}
	}
}

func runUndecided(t *testing.T, seed uint64, mode approval.Mode, steps []func(*world, kind)) {
	named := []string{"id", "shard", "n", "note", "x", "email"}
	approved := "*." + strings.Join(named[:len(named)-1], ",*.")
	sink := map[string]string{approval.ModeKey: string(mode), approval.ApprovedKey: approved}
	r := rand.New(rand.NewPCG(seed, 3))

	simulate(t, seed, setup{kinds: []kind{masked}, variablePath: seed%2 == 0, sink: sink, decidesLast: true}, func(w *world) {
		w.settle()
		w.onlyLogged = true
		var maskedNames []string
		for range stepsPerSeed {
			pick(r, steps...)(w, masked)
			maskedNames = append(maskedNames, w.db.table(masked).column("email").name)
			w.wait(time.Duration(r.IntN(15)) * time.Second)
			if mode == approval.Review {
				w.checkOnlyColumns(w.path(masked), named)
			}
		}

		w.catchUp()
		w.await(func() error { return w.configure(map[string]string{approval.ApprovedKey: approved + ",*.x*"}) })
		w.mask(slices.DeleteFunc(maskedNames, func(name string) bool { return name == "email" })...)
		w.onlyLogged = false
	})
}

// checkOnlyColumns fails the run if the newest version of a table has another column of its source than some.
func (w *world) checkOnlyColumns(path string, names []string) {
	c, err := w.readNewest(path)
	w.must(err)
	for _, name := range c.columns {
		if !slices.Contains(names, name) {
			w.fatal("%s has the column %s, which the configuration does not name", path, name)
		}
	}
}
