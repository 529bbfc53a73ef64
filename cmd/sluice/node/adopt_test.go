package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/broker"
)

const adoptPath = "/sluice/v1/cluster/adopt/shop"

// mirrorCheckpoint has a table that has had no records, and one of which the lake has lost seven.
const mirrorCheckpoint = `{"version":1,"owner":"X","records":{
	"progress":{"version":1,"log":1800000000,"position":{"commit":"4242","resume":"r","text":"0/1092"}},
	"table [\"public\",\"idle\"]":{"topic":"shop.public.idle","key":["id"]},
	"table [\"public\",\"lost\"]":{"topic":"shop.public.lost","key":["id"]}},
	"topics":{"shop.public.lost":[{"sink":"shop-lake","id":"t1","end":"7"}]}}`

// adoptScene is a node whose lake has a mirror. The mirror's source is stopped, so it needs no database.
type adoptScene struct {
	*testNode
	t      *testing.T
	ask    func(who, method, path, body string) string
	broker *broker.Broker
	bucket objstore.Bucket
	saved  mirrorstate.State
}

func mirrorSource(name, password string) mirrorstate.Connector {
	return mirrorstate.Connector{
		Name:   name,
		Target: cluster.TargetStopped,
		Config: map[string]string{
			"connector.class":   "PostgresSource",
			"topic.prefix":      name,
			"database.hostname": "127.0.0.1",
			"database.port":     "1",
			"database.user":     "app",
			"database.dbname":   name,
			"database.password": password,
		},
	}
}

func newAdoptScene(t *testing.T) *adoptScene {
	s := &adoptScene{t: t, broker: broker.Start(t)}
	s.testNode, s.ask = guardedNode(t, s.broker.Servers(), "")
	var err error
	s.bucket, err = s.lakes.get(t.Context(), s.o.Settings.LakeURL)
	s.must(err)
	source := mirrorSource("shop", "")
	source.Declared = []string{"connector.class"}
	sink := mirrorstate.Connector{
		Name:   "shop-lake",
		Target: cluster.TargetPaused,
		Config: map[string]string{
			"connector.class":    "LakehouseSink",
			"topics.regex":       `shop\..+`,
			"commit.interval.ms": "250",
			"versions.max":       "1000",

			// Outside an adoption, a new sink with these lists needs a confirmation.
			"silver.columns.exclude":                       "pin",
			"topic.override.shop.a.silver.columns.exclude": "iban",
		},
		Defaults: map[string]string{"commit.interval.ms": "250", "versions.max": "1000"},
	}

	gold := mirrorstate.Connector{
		Name:   "totals",
		Target: cluster.TargetStopped,
		Config: map[string]string{
			"connector.class": "LakehouseGold",
			"gold.path":       "gold/totals",
			"gold.query":      "SELECT count(*) AS n FROM silver.shop.public.idle",
		},
	}

	s.saved = mirrorstate.State{
		VersionsMax: 1000,
		Connectors:  []mirrorstate.Connector{source, sink, gold},
		Dashboards:  []mirrorstate.Dashboard{{Name: "sales", Spec: `{"title":"Sales","tiles":[]}`}},
	}
	s.save()
	s.must(s.bucket.Put(t.Context(), checkpointKey("1"), []byte(mirrorCheckpoint)))
	return s
}

func checkpointKey(digit string) string {
	return "_sluice/sources/shop/" + strings.Repeat("0", 19) + digit + ".json"
}

func (s *adoptScene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *adoptScene) save(more ...mirrorstate.Connector) {
	state := s.saved
	state.Connectors = append(more, state.Connectors...)
	s.must(mirrorstate.Save(s.t.Context(), s.bucket, "shop", state))
}

// answers sends a request as an admin. The answer must contain all texts, and none of those that begin with an exclamation mark.
func (s *adoptScene) answers(method, path, body string, want ...string) {
	s.t.Helper()
	got := s.ask("ops", method, path, body)
	for _, text := range want {
		if text, not := strings.CutPrefix(text, "!"); strings.Contains(got, text) == not {
			s.t.Fatalf("%s %s: want %q, got %s", method, path, want, got)
		}
	}
}

// refuses checks that an adoption fails, and that the mirror can still run.
func (s *adoptScene) refuses(body string, want ...string) {
	s.t.Helper()
	s.answers("POST", adoptPath, body, append(want, "error_code")...)
	s.must(mirrorstate.CheckNotAdopted(s.t.Context(), s.bucket, "shop"))
	if _, err := s.bucket.Stat(s.t.Context(), checkpointKey("2")); !errors.Is(err, objstore.ErrNotFound) {
		s.t.Fatalf("the source was fenced: %v", err)
	}
}

func TestAdoptRefusesBeforeItFences(t *testing.T) {
	t.Setenv("SLUICE_MIRROR_PASSWORD", "hush")
	s := newAdoptScene(t)
	if got := s.ask("analyst", "POST", adoptPath, ""); !strings.Contains(got, `"error_code":403`) {
		t.Errorf("a reader gets %s", got)
	}
	s.answers("POST", "/sluice/v1/cluster/adopt/shpo", "", `"error_code":404`, "choose one of shop")
	s.refuses(`{"set":{"totals":{"gold.query":"SELECT count(*) AS n FROM silver.salaries"}}}`, "may not read the table")
	s.refuses(`{"set":{"crm":{"a":"b"}}}`, "has no connector crm")
	s.refuses(`{"set":{"shop":{"database.password":"${env:SLUICE_TEST_NOT_SET}"}}}`, "SLUICE_TEST_NOT_SET", "shop:KEY=VALUE")

	const shared = "${env:SLUICE_MIRROR_PASSWORD}"
	s.save(mirrorSource("crm", shared), mirrorSource("erp", shared))
	s.refuses("", "connector erp", "reserved")

	masked := mirrorstate.Connector{
		Name:   "masked",
		Target: cluster.TargetRunning,
		Config: map[string]string{
			"connector.class":        "LakehouseSink",
			"topics":                 "people",
			"transforms.mask.secret": "pepper",
		},
	}

	s.save(masked)
	s.refuses("", "transforms.mask.secret of connector masked", "sluice cluster adopt shop")

	brokered := mirrorSource("old", "")
	brokered.Declared = []string{"connector.class"}
	s.save(brokered)
	s.refuses("", "progress of source old")

	s.save()
	s.answers("PUT", "/connectors/totals/config", object("connector.class", "LakehouseSink", "topics", "other"), "!error_code")
	s.refuses("", "both have a connector named totals")
	s.answers("DELETE", "/connectors/totals", "", "!error_code")

	s.broker.Put(broker.Rec("shop.public.idle", 0, `{"id":1}`, `{"id":1}`)) // an earlier attempt has created the topic
	s.refuses("", "topic shop.public.idle already has records")
}

func TestAdoptContinuesAfterFailures(t *testing.T) {
	t.Parallel()
	s := newAdoptScene(t)
	crm := mirrorSource("crm", "a literal password")
	crm.Target = cluster.TargetRunning
	s.save(crm)

	// A bronze table that cannot be read ends the first attempt after the mirror was fenced.
	damaged := filepath.Join(s.lake, "bronze", "shop.public.idle")
	s.must(s.bucket.Put(t.Context(), "bronze/shop.public.idle/_delta_log/00000000000000000000.json", []byte("{damaged")))
	s.answers("POST", adoptPath, "", "error_code", "run `sluice cluster adopt shop` again")
	if err := mirrorstate.CheckNotAdopted(t.Context(), s.bucket, "shop"); !errors.Is(err, mirrorstate.ErrAdopted) {
		t.Fatalf("the mirror may start: %v", err)
	}

	fence, err := s.bucket.Get(t.Context(), checkpointKey("2"))
	if err != nil || !strings.Contains(string(fence), `"moved":"the cluster `) {
		t.Fatalf("a running mirror could still store progress: its next checkpoint is %s, %v", fence, err)
	}
	s.answers("GET", "/connectors", "", "[]")
	s.must(os.RemoveAll(damaged))

	s.answers("POST", adoptPath, `{"set":{"shop":{"database.hostname":"localhost"}}}`, `"connectors":["crm","shop","shop-lake","totals"]`,
		`"dashboards":["sales"]`, "crm is stopped", "still has to copy public.lost", "!public.idle", "sluice cluster snapshot")
	s.answers("GET", "/connectors/shop/offsets", "", `"commit":"4242"`, `"log":"1800000000"`)
	s.answers("GET", "/connectors/shop/config", "", `"database.hostname":"localhost"`, "!versions.max")
	s.answers("GET", "/connectors/shop-lake/config", "", `"versions.max":"1000"`, "!commit.interval.ms")
	s.answers("GET", "/connectors/totals/config", "", `"versions.max":"1000"`)
	s.answers("GET", "/connectors/crm/config", "", "!database.password")

	for name, want := range map[string]cluster.TargetState{"crm": cluster.TargetStopped, "shop-lake": cluster.TargetPaused} {
		if c, err := s.coord.Connector(name); err != nil || c.Target != want {
			t.Errorf("%s is %s instead of %s: %v", name, c.Target, want, err)
		}
	}

	// What the operator deletes afterwards stays deleted.
	s.answers("DELETE", "/connectors/totals", "", "!error_code")
	s.answers("POST", adoptPath, "", "already adopted")
	s.answers("GET", "/connectors", "", "!totals")

	// An attempt that has ended while it created the connectors is completed, although the source has run since.
	s.must(mirrorstate.SaveAdoption(t.Context(), s.bucket, "shop", s.coord.ClusterID(), mirrorstate.Moved))
	s.broker.Put(broker.Rec("shop.public.idle", 0, `{"id":1}`, `{"id":1}`))
	s.answers("POST", adoptPath, "", "has adopted the mirror shop")
	s.answers("GET", "/connectors", "", "totals")

	s.must(mirrorstate.SaveAdoption(t.Context(), s.bucket, "shop", "another", mirrorstate.Done))
	s.answers("POST", adoptPath, "", `"error_code":409`, "the cluster another has adopted")
}
