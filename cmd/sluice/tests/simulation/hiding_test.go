package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/erase"
)

// hiding says by which settings values are hidden. With the zero value, a mask hides email, column.exclude.list hides ssn, and the
// database has no hidden table.
type hiding struct {
	// email is hidden by the sink, and ssn by the source or by an erasure.
	email, ssn string
	// table hides the table secret, if it is not empty.
	table string
	// nested means that email and ssn are JSON objects, and that masks, the sink's exclude list and erasures name only their member.
	nested bool
}

// The values of hiding's fields, apart from the empty ones.
const (
	byExclude      = "exclude list"
	byInclude      = "include list"
	byMaskField    = "MaskField"
	byReplaceField = "ReplaceField"
	byKeptFields   = "include list of ReplaceField"
	bySchema       = "schema"
	byOtherSchemas = "included schemas"
	byErasure      = "erasure"
	// With byMemberMask, the mask is that of a nested member, so the checks cannot see through it.
	byMemberMask = "mask of a member"
	// With byGrant, the user may not select ssn (grants_test.go).
	byGrant = "grant"
	// With byField, the database has documents, and field.exclude.list hides ssn (documents_test.go).
	byField = "field list"
)

var (
	waysOfSinks   = []string{"", byExclude, byInclude, byMaskField, byReplaceField, byMemberMask, byKeptFields}
	waysOfSources = []string{"", byInclude, byErasure, byGrant, byField}
	waysOfTables  = []string{byExclude, byInclude, bySchema, byOtherSchemas}
)

const (
	// hiddenSchema is the schema that a source may exclude.
	hiddenSchema = "vault"
	// earlierValue is in the column ssn before that is erased.
	earlierValue = "EARLIER!"
	// hiddenMember has the value of a column that is a JSON object.
	hiddenMember = "text"
	// includedColumns is the list of a sink that hides email by omitting it.
	includedColumns = "id,shard,n,note,x,xb"
)

func randomHiding(r *rand.Rand) hiding {
	return newHiding(pick(r, "", pick(r, waysOfSinks...), pick(r, waysOfSinks...)), pick(r, waysOfSources...), pick(r, waysOfTables...),
		r.IntN(2) == 0)
}

// newHiding returns a combination of ways. Its columns are nested as requested, unless the way of hiding email leaves no choice.
func newHiding(email, ssn, table string, nested bool) hiding {
	return hiding{email: email, ssn: ssn, table: table, nested: email == byMemberMask || (nested && email != "")}
}

// pathIn returns what a setting that accepts paths calls the hidden part of a column.
func (h hiding) pathIn(column string) string {
	if h.nested {
		return column + "." + hiddenMember
	}
	return column
}

func (h hiding) addToSource(props map[string]string) {
	switch h.ssn {
	case byInclude:
		props["column.include.list"] = `.*\.(id|shard|n|note|email|x[a-z\d]*)(_\d+)?`
	case byField:
		props["field.exclude.list"] = "public.masked." + h.pathIn("ssn")
	case "":
		props["column.exclude.list"] = "public.masked.ssn"
	}

	table, schema := "table", "schema"
	if h.ssn == byField {
		table, schema = "collection", "database"
	}

	switch h.table {
	case byExclude:
		props[table+".exclude.list"] = "public.secret"
	case byInclude:
		props[table+".include.list"] = `public\.(plain|history|keyless|masked|quiet|part|fresh).*`
	case bySchema:
		props[schema+".exclude.list"] = hiddenSchema
	case byOtherSchemas:
		props[schema+".include.list"] = "public"
	}
}

func (h hiding) addToSink(props map[string]string) {
	const columns = "topic.override." + topicPrefix + "masked.silver.columns."
	switch h.email {
	case "", byMemberMask:
		props[columns+"mask"] = h.pathIn("email")
		props[columns+"mask.salt"] = "${env:" + saltVariable + "}"
		return
	case byExclude:
		props[columns+"exclude"] = h.pathIn("email")
		return
	case byInclude:
		props[columns+"include"] = includedColumns
		return
	case byMaskField:
		props["transforms.hide.type"] = "MaskField$Value"
		props["transforms.hide.fields"] = "email"
	case byReplaceField:
		props["transforms.hide.type"] = "ReplaceField$Value"
		props["transforms.hide.exclude"] = "email"
	case byKeptFields:
		props["transforms.hide.type"] = "ReplaceField$Value"
		props["transforms.hide.include"] = includedColumns
	}

	maps.Copy(props, map[string]string{
		"transforms":                "hide",
		"transforms.hide.predicate": "its",
		"predicates":                "its",
		"predicates.its.type":       "TopicNameMatches",
		"predicates.its.pattern":    topicPrefix + "masked",
	})
}

// prepare creates what the ways of hiding need in a database: the table secret, a partition of the masked table, and a text column after
// the hidden ones.
func (h hiding) prepare(m *model) {
	if h == (hiding{}) {
		return
	}

	tables := m.transactions[0].tables
	t := tables[masked]
	t.partition = m.next()
	t.columns = append(t.columns, column{name: "xb", number: m.next(), text: true})
	t.column("email").nested = h.nested
	t.column("ssn").nested = h.nested
	t.column("ssn").ungranted = h.ssn == byGrant
	m.documents = h.ssn == byField
	if h.ssn == byErasure { // its values may be stored until eraseColumn has run
		t.column("ssn").word = ""
		t.rewrite("ssn", earlierValue)
	}

	if h.table == "" {
		return
	}

	tables[secret] = m.newTable(string(secret), column{name: "token", text: true, word: excludedWord})
	if h.table == bySchema || h.table == byOtherSchemas {
		tables[secret].schema = hiddenSchema
	}
}

// newTable returns a table with a few rows that has some columns besides those that the checks need. The caller holds the lock.
func (m *model) newTable(name string, more ...column) *table {
	t := &table{name: name, identity: m.next(), key: []string{"id"}}
	for _, c := range append([]column{{name: "id"}, {name: "n"}, {name: "note", text: true}}, more...) {
		c.number = m.next()
		t.columns = append(t.columns, c)
	}
	t.rows = []row{m.newRow(t, "lasting"), m.newRow(t, "lasting")}
	return t
}

// eraseColumn erases ssn, if that is the way of hiding it. From then on, its new values must stay out of the lake like excluded ones.
func (w *world) eraseColumn() {
	if w.hiding.ssn != byErasure {
		return
	}

	w.settle()
	w.releaseGold()
	w.locked(func() { w.erasing = true })
	w.hasErased = true
	var receipt erase.Receipt
	w.call("POST", tableRoute(w.path(masked), "erase"), map[string]any{"column": w.hiding.pathIn("ssn")}, &receipt)
	w.owed.erasures[receipt.ID] = erasure{masked, earlierValue}
	w.await(w.finished)
	w.db.commit(func(x *transaction) {
		t := x.edit(masked)
		t.column("ssn").word = excludedWord
		x.insert(t, w.db.newRow(t, "lasting"))
	})
}

// hidingSteps happen only if setup.hiding is not zero.
var hidingSteps = []step{
	{"detach a partition", 3, nil, (*world).detachPartition},
	{"load a partition", 2, nil, (*world).loadPartition},
	{"move the hidden table", 3, nil, (*world).moveHiddenTable},
	{"create a table", 3, nil, (*world).createTable},
	{"change the salt", 3, nil, (*world).changeSalt},
	{"restart without arguments", 4, nil, (*world).forgetArguments},
	{"migrate while it is down", 2, nil, (*world).migrateWhileDown},
}

// exposingSteps are the other steps that might reveal a value.
var exposingSteps = []string{"rename the masked column", "rename the excluded column", "rename the table"}

// randomStep returns a step for the masked table. Most of them concern hidden values.
func (h hiding) randomStep(r *rand.Rand) string {
	for {
		name := pick(r, randomStep(r, masked), weighted(r, hidingSteps, masked), pick(r, exposingSteps...))
		if r.IntN(4) == 0 {
			name = weighted(r, hidingSteps, masked)
		}
		// The advice after a rename hides all columns that may be the renamed one. The checks can see through a mask only.
		needsMask := slices.Contains([]string{"rename a column", "rename the key", "change the salt"}, name)
		if (h.email == "" || !needsMask) && h.allows(name) {
			return name
		}
	}
}

// allows reports whether a step can happen in the database that a way of hiding needs.
func (h hiding) allows(step string) bool {
	switch h.ssn {
	case byField:
		return !slices.Contains(relationalSteps, step)
	case byGrant:
		return !slices.Contains(unlistingSteps, step)
	}
	return true
}

// detachPartition moves some rows of the masked table into a table of their own, which replaces the previous such table.
func (w *world) detachPartition(kind) {
	w.detached = time.Now()
	w.db.commit(func(x *transaction) {
		t := x.edit(masked)
		x.tables[part] = w.db.tableLike(t, t.partition)
		t.partition = w.db.next()
		t.rows = slices.DeleteFunc(t.rows, func(r row) bool { return !r.lasting() && !r.erasable() })
		x.log(change{kind: capture.Altered, table: t})
	})
}

// loadPartition fills a table that is meant to become a partition of the masked one.
func (w *world) loadPartition(kind) {
	w.db.commit(func(x *transaction) { x.tables[part] = w.db.tableLike(x.tables[masked], w.db.next()) })
}

// tableLike returns a table of the kind part that has the columns of another one. The caller holds the lock.
func (m *model) tableLike(other *table, identity int) *table {
	t := &table{name: fmt.Sprint(part, "_", m.next()), identity: identity, columns: other.columns, key: other.key}
	t.rows = []row{m.newRow(t, "lasting"), m.newRow(t, "lasting")}
	return t
}

// moveHiddenTable renames the hidden table, and takes it out of an excluded schema. The manual says that an include list would not follow.
func (w *world) moveHiddenTable(kind) {
	w.db.migrate(secret, func(t *table) {
		t.name = fmt.Sprint(secret, "_", w.db.next())
		if w.hiding.table == bySchema {
			t.schema = ""
		}
	})
}

// createTable creates a table that has nothing to do with a hidden one, although they share some columns. It replaces the previous one.
func (w *world) createTable(kind) {
	w.db.commit(func(x *transaction) {
		x.tables[fresh] = w.db.newTable(fmt.Sprint(fresh, "_", w.db.next()), column{name: "shard"}, column{name: "xcolor"})
	})
}

// changeSalt restarts the process with another value in the salt's variable.
func (w *world) changeSalt(kind) {
	w.stop()
	w.locked(func() { w.salts = append(w.salts, fmt.Sprint(firstSalt, len(w.salts))) })
	w.must(os.Setenv(saltVariable, w.salt()))
	w.start(w.process.dir)
}

// forgetArguments restarts the mirror with nothing but its URL, as all later starts will.
func (w *world) forgetArguments(k kind) {
	w.call("GET", "/connectors/"+sinkName+"/config", nil, nil)
	w.withoutArguments = true
	pick(w.rand, w.restart, w.loseDirectory)(k)
}

// migrateWhileDown takes two steps that the source sees only together.
func (w *world) migrateWhileDown(k kind) {
	w.awaitTable(k, w.db.all()[0]) // A source that has stored nothing yet cannot know a column's former name.
	w.stop()
	for range 2 {
		pick(w.rand, renameColumn("email"), renameColumn("ssn"), (*world).detachPartition, (*world).moveHiddenTable)(w, k)
		time.Sleep(writeEvery)
	}
	w.start(w.process.dir)
}

// mayWait reports whether a notice may hold back a table, which is given by its topic or its path.
func mayWait(table string) bool {
	name := table[strings.LastIndexAny(table, "./")+1:]
	return slices.Contains([]kind{masked, part, secret}, kind(stem(name)))
}

// newTablesArrive returns an error until silver has the rows of the tables that the steps have created.
func (w *world) newTablesArrive() error {
	for _, k := range []kind{part, fresh} {
		t := w.db.table(k)
		if t == nil {
			continue
		}

		c, err := w.readNewest(w.path(k))
		if err != nil {
			return err
		}
		if got, want := show(c.rows, loggedColumns), show(t.rows, loggedColumns); got != want {
			return fmt.Errorf("%s has the rows%s instead of%s", w.path(k), got, want)
		}
	}

	return nil
}

// comparedColumns returns the columns of a table that silver must have with all their values. all reports whether it must have no others.
func (w *world) comparedColumns(t *table) (names []string, all bool) {
	all = t.kind() != masked || w.hiding.email == "" // the checks see through a mask
	hasErased := t.kind() == masked && w.hiding.ssn == byErasure
	for _, c := range t.columns {
		listed := slices.Contains(strings.Split(includedColumns, ","), c.name)
		omitted := (w.hiding.email == byInclude || w.hiding.email == byKeptFields) && !listed
		mayBeHidden := c.word != "" || w.advised[c.name] || omitted
		mayBeErased := hasErased && (stem(c.name) == "ssn" || w.advised[c.name])
		isOut := c.word == excludedWord || (mayBeErased && !slices.Contains(loggedColumns, c.name))
		if !isOut && (all || !mayBeHidden || slices.Contains(loggedColumns, c.name)) {
			names = append(names, c.name)
		}
	}

	keepsColumn := hasErased || (w.hiding.ssn == byField && w.hiding.nested) // with NULLs, or without its member
	return names, all && !keepsColumn
}
