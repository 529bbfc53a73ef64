package properties

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// The law of hidden values: a value of a hidden column is absent from silver and gold, or the sink needs attention and its printed fix
// removes the value from the current rows. The same holds for each hash of it that needs no salt. Answers of the node never have it.
//
// The hidden column is called mail in the table. Its values travel in the keys of the records, in the forms that plantings draws.

// planting is a way in which values are planted, and hidden.
type planting struct {
	format, key, transform, table, hiding string
	// hasSalt means that the sink has a salt even without a mask, and isLate that it hides the column only once the rows are merged.
	hasSalt, isLate bool
}

// keptPlantings have each broken the law.
var keptPlantings = []planting{
	{format: "rows", key: "text", hiding: "mask"},
	{format: "rows", key: "text", hiding: "exclude"},
	{format: "rows", key: "prefixed", hiding: "mask", isLate: true},
	{format: "rows", key: "text", hiding: "bronze"},
	{format: "avro", key: "single", hiding: "mask"},
	{format: "events", key: "text", table: "key-column", hiding: "bronze"},
	{format: "events", key: "text", table: "no-bronze", hiding: "mask"},
	{format: "debezium", key: "other-name", table: "history", hiding: "drop-field"},
	{format: "debezium", key: "column", transform: "rename", table: "feed", hiding: "mask"},
	{format: "debezium", key: "column", table: "soft", hiding: "mask-field"},
	{format: "debezium", key: "composite", hiding: "mask-field", hasSalt: true, isLate: true},
	{format: "debezium", key: "column", hiding: "exclude"},
	{format: "debezium", key: "single", transform: "rename", hiding: "drop-field", isLate: true},
	{format: "debezium", key: "column", hiding: "keep-fields", isLate: true},
	{format: "iceberg", key: "other-name", hiding: "mask"},
}

func drawPlanting(seed uint64) planting {
	random := rand.New(rand.NewPCG(seed, 0))
	one := func(choices ...string) string { return choices[random.IntN(len(choices))] }

	p := planting{
		format:    one("debezium", "debezium", "rows", "avro", "events", "iceberg"),
		key:       one("id", "text", "prefixed", "single", "column", "composite", "other-name"),
		transform: one("", "", "rename", "two-renames", "flatten", "value-to-key"),
		table:     one("", "history", "soft", "feed", "own-keys"),
		hiding:    one("mask", "mask", "exclude", "include", "bronze", "mask-field", "drop-field", "keep-fields"),
		hasSalt:   random.IntN(2) == 0,
		isLate:    random.IntN(4) == 0,
	}

	switch p.format {
	case "events":
		p.table = one("", "key-column", "no-bronze")
		p.transform = one("", "rename", "flatten")
	case "iceberg":
		p.table = one("", "feed")
	}

	// An erasure, and no rebuild, is the fix for what bronze has stored. Without bronze, a rebuild cannot apply a transform.
	p.isLate = p.isLate && p.hiding != "bronze" && p.table != "no-bronze"

	// An include list that omits the key changes no row, so nothing is reported until the next record shows that the key is telling.
	isKey := p.key == "column" || p.key == "composite" || p.transform == "value-to-key"
	p.isLate = p.isLate && (p.hiding != "include" || !isKey)
	return p
}

func TestAHiddenValueAppearsNowhere(t *testing.T) {
	port := ports.Free(t)
	play := func(name string, p planting) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if err := p.check(newSite(t, port)); err != nil {
					t.Errorf("%+v: %v", p, err)
				}
			})
		})
	}

	for i, p := range keptPlantings {
		play("kept "+strconv.Itoa(i), p)
	}
	for _, seed := range simulated.Seeds(t, 20) {
		play(strconv.FormatUint(seed, 10), drawPlanting(seed))
	}
}

// plantedTable is where both classes put the table.
const plantedTable = "silver/c/db.users"

// plantedRows is the number of rows. The last one is deleted again.
const plantedRows = 4

func plantedValue(id int) string { return fmt.Sprintf("planted-%d@example.org", id) }

// sourceName returns the name of the hidden column in the records.
func (p planting) sourceName() string {
	if strings.Contains(p.transform, "rename") {
		return "MAIL_ADDRESS"
	}
	return "mail"
}

// tableName returns its name after the transforms.
func (p planting) tableName() string {
	if p.transform == "flatten" {
		return "contact_mail"
	}
	return "mail"
}

func (p planting) recordKey(id int) []byte {
	value := plantedValue(id)
	switch p.key {
	case "text":
		return []byte(value)
	case "prefixed":
		return []byte("user:" + value)
	case "single":
		return toJSON(value)
	case "column":
		return toJSON(object{p.sourceName(): value})
	case "composite":
		return toJSON(object{"id": id, p.sourceName(): value})
	case "other-name":
		return toJSON(object{"login": value})
	}

	return toJSON(object{"id": id})
}

func (p planting) record(op string, id, position int) *kgo.Record {
	image := object{"id": id, "plan": "plan " + op, p.sourceName(): plantedValue(id)}
	if p.transform == "flatten" {
		image = object{"id": id, "plan": "plan " + op, "contact": object{"mail": plantedValue(id)}}
	}

	value := image
	if p.format == "debezium" || p.format == "iceberg" {
		origin := object{
			"connector": "postgresql",
			"name":      "shop",
			"db":        "shop",
			"schema":    "db",
			"table":     "users",
			"lsn":       position,
			"ts_ms":     946684000000 + position,
		}

		value = object{"before": nil, "after": image, "op": op, "source": origin, "ts_ms": 946684000000 + position}
		if op == "d" {
			value["before"], value["after"] = image, nil
		}
	}

	record := &kgo.Record{Topic: topics[0], Partition: int32(id) % partitions[0], Key: p.recordKey(id), Value: toJSON(value)}
	if p.format == "avro" {
		record.Value = registry.encode(value, value)
	}
	if op == "d" && p.hasPlainRows() {
		record.Value = nil
	}
	return record
}

func (p planting) hasPlainRows() bool { return p.format == "rows" || p.format == "avro" }

// deletesRow reports whether the last row gets a delete. A tombstone cannot find a row by a key that only the value has.
func (p planting) deletesRow() bool {
	hasOtherKey := p.table == "own-keys" || p.transform == "value-to-key"
	return p.format != "events" && (!p.hasPlainRows() || !hasOtherKey)
}

func (p planting) records() (all []*kgo.Record) {
	for id := 1; id <= plantedRows; id++ {
		all = append(all, p.record("c", id, id))
	}

	if p.format != "events" {
		all = append(all, p.record("u", 1, 10))
	}
	if p.deletesRow() {
		all = append(all, p.record("d", plantedRows, 11))
	}
	return all
}

// configure returns the properties of the sink, with or without those that hide the column.
func (p planting) configure(hides bool) properties {
	c := configuration{properties: properties{}}
	var aliases []string
	transform := func(class, options string) {
		alias := "t" + strconv.Itoa(len(aliases))
		aliases = append(aliases, alias)
		c.set("transforms." + alias + ".type=" + class + ";transforms." + alias + "." + options)
		c.set("transforms=" + strings.Join(aliases, ","))
	}

	c.set("connector.class=LakehouseSink;silver.path=" + plantedTable + ";topics=" + topics[0])
	c.set(map[string]string{
		"rows":   "cdc.format=debezium-flat",
		"avro":   "cdc.format=debezium-flat;" + strings.ReplaceAll(avroProperties(""), " ", ";"),
		"events": "cdc.format=append",
		"iceberg": "connector.class=org.apache.iceberg.connect.IcebergSinkConnector;iceberg.catalog.type=rest;iceberg.tables=db.users;" +
			"iceberg.catalog.uri=http://" + catalogHost + ";iceberg.tables.auto-create-enabled=true;iceberg.tables.evolve-schema-enabled=true;" +
			"iceberg.tables.upsert-mode-enabled=true;iceberg.tables.default-id-columns=id",
	}[p.format])

	c.set(map[string]string{
		"history":    "silver.scd.type=2",
		"soft":       "silver.delete.mode=soft",
		"feed":       "silver.change.data.feed=true",
		"own-keys":   "silver.keys=id",
		"key-column": "format.append.metadata=key:sender",
		"no-bronze":  "format.append.metadata=key;bronze.enabled=false",
	}[p.table])

	if p.key == "text" || p.key == "prefixed" {
		c.set("key.converter=org.apache.kafka.connect.storage.StringConverter")
	}
	if p.hasSalt || (hides && p.hiding == "mask") {
		c.set("silver.columns.mask.salt=" + salt)
	}
	if p.format == "iceberg" {
		delete(c.properties, "silver.path")
		transform(icebergPackage+"DebeziumTransform", "cdc.target.pattern=db.users")
	}

	const replace = connectPackage + "ReplaceField$Value"
	switch p.transform {
	case "rename":
		transform(replace, "renames=MAIL_ADDRESS:mail")
	case "two-renames":
		transform(replace, "renames=MAIL_ADDRESS:address")
		transform(replace, "renames=address:mail")
	case "flatten":
		transform(connectPackage+"Flatten$Value", "delimiter=_")
	case "value-to-key":
		transform(connectPackage+"ValueToKey", "fields=mail")
	}

	if !hides {
		return c.properties
	}

	shown := "id,plan" + map[string]string{"key-column": ",sender", "no-bronze": ",_kafka_key"}[p.table]
	if p.format == "iceberg" {
		shown += ",_cdc"
	}

	switch p.hiding {
	case "mask", "exclude":
		c.set("silver.columns." + p.hiding + "=" + p.tableName())
	case "include":
		c.set("silver.columns.include=" + shown)
	case "bronze":
		c.set("bronze.columns.exclude=" + p.tableName())
	case "mask-field":
		transform(connectPackage+"MaskField$Value", "fields="+p.tableName())
	case "drop-field":
		transform(replace, "exclude="+p.tableName())
	case "keep-fields":
		transform(replace, "include="+shown)
	}

	return c.properties
}

// traces returns the planted values, and their hashes without a salt, in the forms in which files and rows would have them.
func (p planting) traces() []string {
	all := []string{"planted-"}
	for id := 1; id <= plantedRows; id++ {
		value, number := connectors.Text(plantedValue(id)), connectors.Int(schema.Long, int64(id))
		sum := sha256.Sum256([]byte(value.Str))
		all = append(all, string(sum[:]), hex.EncodeToString(sum[:]))

		for _, key := range [][]connectors.Value{{value}, {number, value}, {connectors.Text("user:" + value.Str)}} {
			var canonical []byte
			for _, v := range key {
				canonical = fold.AppendCanonical(canonical, &v)
			}

			h := fold.Sum(canonical)
			stored := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32([]byte{1}, h.Hi), h.Lo)
			all = append(all, string(stored[1:]), base64.StdEncoding.EncodeToString(stored))
		}
	}

	return all
}

func (p planting) isIn(text string) bool {
	return slices.ContainsFunc(p.traces(), func(trace string) bool { return strings.Contains(text, trace) })
}

// holder returns the key of an object under some prefixes that has ever had a trace, or "".
func (p planting) holder(l *lake, prefixes ...string) string {
	for _, o := range l.objects() {
		isCovered := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(o.key, prefix) })
		if isCovered && !strings.Contains(o.key, "_sluice/") && p.isIn(o.decoded()) {
			return o.key
		}
	}
	return ""
}

// saltVariable matches the place in a fix where the shell inserts a salt.
var saltVariable = regexp.MustCompile(`"\$\{SALT.*\}"`)

// check returns how the planting breaks the law on a site, or nil.
func (p planting) check(site *site) error {
	s := &sink{run: &run{site: site}, name: "c"}
	must(s.producer.ProduceSync(context.Background(), p.records()...).FirstErr())
	if err := s.configureAs(p.configure(!p.isLate)); err != nil {
		return err
	}

	if err := p.maskWaitingKey(s); err != nil {
		return err
	}

	if len(s.lake.tables(s.directory())) > 0 {
		query := fmt.Sprintf(`'gold.query=SELECT * FROM "%s"'`, plantedTable)
		if err := s.command("sluice connector create g connector.class=LakehouseGold " + query); err != nil {
			return err
		}
		time.Sleep(2 * mergeTime)
	}

	if p.isLate {
		if err := s.configureAs(p.configure(true)); err != nil {
			return err
		}
	}

	o, err := p.observe(s)
	if err != nil {
		return err
	}

	holder := p.holder(s.lake, "silver/", "gold/")
	if p.hiding == "bronze" && holder == "" {
		holder = p.holder(s.lake, "bronze/")
	}

	if holder == "" {
		if slices.Contains(o.alarms(), "values-readable") {
			return fmt.Errorf("no object has a value, but the notices are %+v", o.notices)
		}
		return p.checkRows(s, o)
	}

	if o.Health == "ok" {
		return fmt.Errorf("%s has a value or its hash, and the health is ok", holder)
	}
	return p.followFixes(s, o)
}

// maskWaitingKey runs the fix of a new table that waits because its keys have the values. It must not have stored any.
func (p planting) maskWaitingKey(s *sink) error {
	var notices []notice
	s.get("/sluice/v1/connectors/c/notices", &notices)
	i := slices.IndexFunc(notices, func(n notice) bool { return strings.Contains(n.Text, "the table would show") })
	if i < 0 {
		return nil
	}
	if holder := p.holder(s.lake, "silver/"); holder != "" {
		return fmt.Errorf("the table waits, but %s has a value or its hash", holder)
	}

	err := s.command(saltVariable.ReplaceAllLiteralString(notices[i].commands()[0], salt))
	time.Sleep(auditTime)
	return err
}

func (s *sink) configureAs(p properties) error {
	if status, answer := s.request("PUT", "/connectors/"+s.name+"/config", toJSON(p)); status >= http.StatusBadRequest {
		return fmt.Errorf("the configuration is refused: %s", answer)
	}
	time.Sleep(auditTime)
	return nil
}

// observe returns the health and the notices of the sink, and fails if an answer of the node has a value.
func (p planting) observe(s *sink) (*outcome, error) {
	for _, what := range []string{"status", "notices", "activity"} {
		printed, _ := s.output("sluice connector " + what + " c -o json") // Its exit code reflects the health.
		if p.isIn(printed) {
			return nil, fmt.Errorf("the %s has a value: %s", what, printed)
		}
	}

	o := &outcome{}
	s.get("/sluice/v1/connectors/c/health", o)
	s.get("/sluice/v1/connectors/c/notices", &o.notices)
	return o, nil
}

// followFixes runs the printed fixes until the current rows are clean. Hiding a column late takes two: its rebuild first shows the keys.
func (p planting) followFixes(s *sink, o *outcome) (err error) {
	for round := 0; ; round++ {
		table := p.currentHolder(s.lake)
		if table == "" {
			return p.checkRows(s, o)
		}

		i := slices.IndexFunc(o.notices, func(n notice) bool { return strings.Contains(n.Repair, "sluice table rebuild") })
		if i < 0 || round == 2 || o.Health == "ok" {
			return fmt.Errorf("after %d fixes, %s has a value or its hash. The health is %s, with %+v", round, table, o.Health, o.notices)
		}

		for _, line := range o.notices[i].commands() {
			if err := s.command(saltVariable.ReplaceAllLiteralString(line, salt)); err != nil {
				return err
			}
		}

		time.Sleep(slowestPoll)
		o, err = p.observe(s)
		if err != nil {
			return err
		}
	}
}

// currentHolder returns a table whose current rows have a trace, or "".
func (p planting) currentHolder(l *lake) string {
	for _, directory := range []string{"silver/c/", "gold/"} {
		for _, name := range l.tables(directory) {
			if stored, _ := l.read(directory + name); p.isIn(string(toJSON(stored))) {
				return directory + name
			}
		}
	}
	return ""
}

// checkRows checks that hiding has neither doubled nor lost a row. A sink may wait instead if bronze would lose a key.
func (p planting) checkRows(s *sink, o *outcome) error {
	var got []string
	for _, name := range s.lake.tables(s.directory()) {
		stored, _ := s.lake.read(s.directory() + name)
		for _, one := range stored {
			if one["_cdc_deleted"] != true && one["__END_AT"] == nil {
				got = append(got, fmt.Sprint(one["id"], " ", one["plan"]))
			}
		}
	}

	want := []string{"1 plan u", "2 plan c", "3 plan c"}
	if p.format == "events" {
		want[0] = "1 plan c"
	}
	if !p.deletesRow() {
		want = append(want, "4 plan c")
	}

	slices.Sort(got)
	waits := p.hiding == "bronze" && got == nil && o.Health != "ok"
	if !slices.Equal(got, want) && !waits {
		return fmt.Errorf("the rows are %q, want %q. The health is %s (%s), with %+v", got, want, o.Health, o.Reason, o.notices)
	}
	return nil
}
