package mirrorstate

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
)

func newLake(t *testing.T) objstore.Bucket {
	t.Helper()
	lake, err := file.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lake.Close() })
	return lake
}

var sample = State{
	Writer:     "W1",
	Dashboards: []Dashboard{{Name: "sales", Spec: `{"title":"Sales"}`}},
	Connectors: []Connector{
		{
			Name:   "crm",
			Target: cluster.TargetRunning,
			Config: map[string]string{
				"database.password":         "s3cret",
				"database.sslpassword":      "",
				"mongodb.connection.string": "mongodb://app:s3cret@db/crm",
			},
		},
		{
			Name:     "shop-lake",
			Target:   cluster.TargetPaused,
			Declared: []string{"commit.interval.ms"},
			Defaults: map[string]string{"commit.interval.ms": "250"},
			Config: map[string]string{
				"commit.interval.ms":                            "250",
				"silver.columns.mask.salt":                      "${env:SALT}",
				"value.converter.basic.auth.credentials.source": "USER_INFO",
			},
		},
	},
}

// The file testdata/v1.json must never change: lakes contain such objects.
func TestVersion1(t *testing.T) {
	golden, err := os.ReadFile("testdata/v1.json")
	if err != nil {
		t.Fatal(err)
	}

	lake := newLake(t)
	if err := Save(t.Context(), lake, "shop", sample); err != nil {
		t.Fatal(err)
	}
	if text, err := lake.Get(t.Context(), "_sluice/mirrors/shop.json"); string(text) != string(golden) {
		t.Fatalf("Save wrote %s, %v", text, err)
	}

	s, err := Load(t.Context(), lake, "shop")
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(sample.Connectors[1], *s.Connector("shop-lake")) + cmp.Diff(sample.Dashboards, s.Dashboards); d != "" {
		t.Error(d)
	}

	crm := s.Connector("crm")
	if c := crm.Restored(map[string]string{"database.password": "s3cret"}); c.Target != cluster.TargetStopped {
		t.Errorf("a connector with a missing secret is %s", c.Target)
	}

	want := cluster.Connector{Name: "crm", Target: cluster.TargetRunning, Config: sample.Connectors[0].Config}
	if d := cmp.Diff(want, crm.Restored(want.Config)); d != "" {
		t.Error(d)
	}
	if c := s.Connector("shop-lake").ForCluster(); c.Target != cluster.TargetPaused || c.Config["commit.interval.ms"] != "" {
		t.Errorf("the connector for a cluster is %+v", c)
	}
}

func TestLoadRefuses(t *testing.T) {
	lake := newLake(t)
	if _, err := Load(t.Context(), lake, "shop"); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("without an object: %v", err)
	}

	for text, want := range map[string]string{
		`{"version":2,"connectors":7}`: "newer release",
		`{"version":1,"conn`:           "damaged",
		`{}`:                           "damaged",
		`{"version":1,"connectors":[{"name":"a"}]}`: "damaged",
	} {
		if err := lake.Put(t.Context(), Key("shop"), []byte(text)); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(t.Context(), lake, "shop"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: want %q, got %v", text, want, err)
		}
	}
}

// Most URLs of MongoDB have authSource. A source that lost it could not be adopted, or be restored without its declaration.
func TestOptionsOfMongoDBAreSaved(t *testing.T) {
	const key = "mongodb.connection.string"
	for options, secret := range map[string]bool{
		"authSource=admin&authMechanism=SCRAM-SHA-256":                 false,
		"tls=true&tlsCertificateKeyFile=/etc/client.pem":               false,
		"authSource=admin&tlsCertificateKeyFilePassword=hush":          true,
		"authSource=admin&authMechanismProperties=AWS_SESSION_TOKEN:x": true,
	} {
		saved := WithoutSecrets(map[string]string{key: "mongodb://db/crm?" + options})
		if missing := len(Missing(saved)) > 0; missing != secret {
			t.Errorf("%s is saved as %s", options, saved[key])
		}
	}
}
