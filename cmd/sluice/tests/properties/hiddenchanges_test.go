package properties

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/ports"
)

// The law of hidden values for changes of the configuration: with default settings, either a change is refused, or no planted value reaches
// silver, gold or the catalog. A change that only hides more is not refused.
//
// The hidden column is contact, whose member mail has the values.

// reconfiguration is a sink that hides the column in some way, a change of it, and the interface through which that arrives.
type reconfiguration struct{ hiding, change, via string }

var (
	hidingsOfContact = map[string]string{
		"mask":       "silver.columns.mask=contact",
		"exclude":    "silver.columns.exclude=contact",
		"include":    "silver.columns.include=id,plan",
		"bronze":     "bronze.columns.exclude=contact",
		"mask-field": "transforms=h;transforms.h.type=MaskField$Value;transforms.h.fields=contact",
		"drop-field": "transforms=h;transforms.h.type=ReplaceField$Value;transforms.h.exclude=contact",
		// No review holds the columns that a change brings, so only the refusal protects these.
		"drop-unreviewed": "columns.new=allow;transforms=h;transforms.h.type=ReplaceField$Value;transforms.h.exclude=contact",
		"mask-unreviewed": "columns.new=allow;silver.columns.mask=contact",
	}
	configChanges = []string{"unhide", "flatten", "hoist", "rename", "override", "misspell", "compute", "append", "hide-more"}
	interfaces    = []string{"put", "patch", "post", "console", "apply", "directory", "restore", "rebuild", "undo"}
)

// keptReconfigurations cover each interface, and each change that must be refused.
var keptReconfigurations = []reconfiguration{
	{"mask", "unhide", "put"},
	{"mask", "unhide", "apply"},
	{"exclude", "unhide", "post"},
	{"mask", "unhide", "restore"},
	{"mask", "unhide", "undo"},
	{"drop-field", "flatten", "patch"},
	{"mask-field", "hoist", "directory"},
	{"mask", "rename", "console"},
	{"drop-unreviewed", "flatten", "put"},
	{"drop-unreviewed", "hoist", "patch"},
	{"mask-unreviewed", "rename", "put"},
	{"mask", "override", "rebuild"},
	{"mask", "override", "create"},
	{"mask", "misspell", "create"},
	{"bronze", "misspell", "create"},
	{"drop-field", "misspell", "create"},
	{"mask", "compute", "patch"},
	{"exclude", "append", "put"},
	{"drop-unreviewed", "append", "patch"},
}

func TestAChangeIsRefusedOrRevealsNothing(t *testing.T) {
	port := ports.Free(t)
	play := func(name string, c reconfiguration) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if err := c.check(newSite(t, port)); err != nil {
					t.Errorf("%+v: %v", c, err)
				}
			})
		})
	}

	for i, c := range keptReconfigurations {
		play("kept "+strconv.Itoa(i), c)
	}
	for _, seed := range simulated.Seeds(t, 20) {
		random := rand.New(rand.NewPCG(seed, 0))
		one := func(choices []string) string { return choices[random.IntN(len(choices))] }
		play(strconv.FormatUint(seed, 10), reconfiguration{one(slices.Sorted(maps.Keys(hidingsOfContact))), one(configChanges), one(interfaces)})
	}
}

// configs returns the properties of the sink before and after the change.
func (c reconfiguration) configs() (before, after properties) {
	hiding := hidingsOfContact[c.hiding]
	with := func(text string) properties {
		config := configuration{properties: properties{}}
		config.set("connector.class=LakehouseSink;silver.columns.mask.salt=" + salt + ";silver.path=" + plantedTable + ";topics=" + topics[0])
		config.set(text)
		return config.properties
	}

	before = with(hiding)
	inFront := func(class, option string) string {
		return hiding + ";transforms.t.type=" + class + ";transforms.t." + option + ";transforms=" +
			strings.TrimSuffix("t,"+before["transforms"], ",")
	}

	return before, with(map[string]string{
		"unhide":    "",
		"flatten":   inFront("Flatten$Value", "delimiter=_"),
		"hoist":     inFront("HoistField$Value", "field=row"),
		"rename":    inFront("ReplaceField$Value", "renames=contact:person"),
		"override":  hiding + ";topic.override." + topics[0] + ".silver.columns.mask=plan",
		"misspell":  strings.ReplaceAll(hiding, "contact", "contacts"),
		"compute":   hiding + ";silver.columns.computed={'copy': string(after.contact.mail)}",
		"append":    hiding + ";cdc.format=append",
		"hide-more": inFront("MaskField$Value", "fields=plan"),
	}[c.change])
}

// check returns how the reconfiguration breaks the law on a site, or nil.
func (c reconfiguration) check(s *site) error {
	s.stopNode()
	s.flags = map[string]string{"catalog.url": "iceberg+http://" + catalogHost}
	if c.via == "directory" {
		s.flags["connectors.dir"] = filepath.Join(s.dir, "connectors")
		must(os.Mkdir(s.flags["connectors.dir"], 0o700))
	}
	s.isRemote = true
	s.startNode()

	planted := planting{format: "debezium", key: "id", transform: "flatten"}
	plant := func(id int) {
		must(s.producer.ProduceSync(context.Background(), planted.record("c", id, id)).FirstErr())
		time.Sleep(auditTime)
	}

	change, err := c.prepare(s)
	if err != nil {
		return err
	}
	plant(1)

	if c.via != "create" {
		if err := s.command(`sluice connector create g connector.class=LakehouseGold 'gold.query=SELECT * FROM "` + plantedTable +
			`"'`); err != nil {
			return err
		}
	}

	refusal := change()
	if refusal != nil && c.change == "hide-more" && c.via != "rebuild" && c.via != "undo" {
		return fmt.Errorf("a harmless change is refused: %w", refusal)
	}

	plant(2)
	_ = s.command("sluice table rebuild " + plantedTable + " --yes") // There is no table if a new sink was refused.
	time.Sleep(auditTime)

	if holder := planted.holder(s.lake, "silver/", "gold/"); holder != "" {
		return fmt.Errorf("%s has a value or its hash, and the refusal is %v", holder, refusal) //nolint:errorlint // It may be nil.
	}

	// A sink that was published before it hid the column keeps its entry.
	hasEntry := s.catalog.Table("bronze."+topics[0]).UUID != ""
	if hasEntry && c.hiding != "bronze" && c.via != "undo" && c.via != "restore" {
		return errors.New("the catalog has the bronze table")
	}
	return nil
}

// prepare creates the sink that hides the column. It returns the function that tries the change without confirming it.
func (c reconfiguration) prepare(s *site) (change func() error, err error) {
	const route, snapshots = "/connectors/c/config", "/sluice/v1/cluster/snapshot"
	before, after := c.configs()
	send := func(method, path string, body any, headers ...string) func() error {
		return func() error {
			_, err := sendRemotely(method, path, toJSON(body), headers...)
			return err
		}
	}

	write := func(path, name string, config properties) {
		must(os.WriteFile(path, toJSON(object{"name": name, "config": config}), 0o600))
		time.Sleep(auditTime)
	}

	changed := differences(before, after)
	create := send("PUT", route+"?reveal=true", before)
	switch c.via {
	case "create":
		return send("PUT", route, after), nil
	case "put":
		return send("PUT", route, after), create()
	case "console":
		return send("PUT", route, after, apitypes.RevealHeader, apitypes.RevealAsk), create()
	case "patch":
		patch := object{}
		for key, value := range changed {
			patch[key] = value
			if value == "" {
				patch[key] = nil
			}
		}
		return send("PATCH", route, patch), create()

	case "post":
		return func() error {
			must(send("DELETE", "/connectors/c", nil)())
			return send("POST", "/connectors", object{"name": "c", "config": after})()
		}, create()

	case "apply":
		file := filepath.Join(s.dir, "renamed.json")
		write(file, "renamed", after)
		return func() error { return s.command("sluice connector apply --prune -f " + file) }, create()

	case "directory":
		file := filepath.Join(s.flags["connectors.dir"], "c.json")
		write(file, "c", before)
		return func() error {
			write(file, "c", after)
			var files struct{ State, Detail string }
			if s.get("/sluice/v1/connector-files", &files); files.State != "applied" {
				return errors.New(files.Detail)
			}
			return nil
		}, nil

	case "restore":
		_ = send("PUT", route+"?reveal=true", after)() // If it is invalid, the snapshot has no sink.
		snapshot, err := sendRemotely("GET", snapshots, nil)
		return func() error {
			_, err := sendRemotely("PUT", snapshots, snapshot)
			return err
		}, errors.Join(err, create())

	case "rebuild":
		return func() error { return s.command(rebuildWith(changed)) }, create()
	}

	// Only an appended table has an undo, and its rows are whole envelopes. The rebuild to undo always adds a mask.
	_, shown := reconfiguration{change: "append"}.configs()
	record := planting{format: "debezium", key: "id", transform: "flatten"}.record("c", 0, 0)
	record.Value = bytes.ReplaceAll(record.Value, []byte(plantedValue(0)), []byte("public"))
	must(s.producer.ProduceSync(context.Background(), record).FirstErr())
	must(send("PUT", route, shown)())
	time.Sleep(auditTime)

	undo := func() error { return s.command("sluice table rebuild " + plantedTable + " --undo --yes") }
	return undo, s.command(rebuildWith(properties{"silver.columns.mask": "after"}))
}

// differences returns the properties that a change sets, with empty values for those that it removes.
func differences(before, after properties) properties {
	changed := maps.Clone(after)
	for key, value := range before {
		changed[key] = after[key]
		if after[key] == value {
			delete(changed, key)
		}
	}
	return changed
}

func rebuildWith(settings properties) string {
	line := "sluice table rebuild " + plantedTable + " --yes"
	for key, value := range settings {
		line += " '" + strings.TrimPrefix(key, "topic.override."+topics[0]+".") + "=" + strings.ReplaceAll(value, "'", `"`) + "'"
	}
	return line
}

// sendRemotely sends a request as another program would, and returns the body of the answer. header is empty, or a name and its value.
func sendRemotely(method, path string, body []byte, header ...string) ([]byte, error) {
	r, err := http.NewRequest(method, "http://"+nodeHost+path, bytes.NewReader(body))
	must(err)
	r.Header.Set("Content-Type", "application/json")
	if len(header) > 0 {
		r.Header.Set(header[0], header[1])
	}

	answer, err := http.DefaultClient.Do(r)
	must(err)
	defer answer.Body.Close()

	text, err := io.ReadAll(answer.Body)
	must(err)
	if answer.StatusCode >= http.StatusBadRequest {
		return nil, fmt.Errorf("%s %s: %s", method, path, text)
	}
	return text, nil
}
