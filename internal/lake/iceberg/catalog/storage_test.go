package catalog

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/testkit/expect"
)

var copies = Config{Checked: sinkcatalog.Entries{Storage: sinkcatalog.InCatalog}, AWSKeys: "own-key:secret"}

func refusing(status int, message string) func(http.ResponseWriter, *http.Request) {
	return func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, fmt.Sprintf(`{"error":{"message":%q}}`, message), status)
	}
}

func TestAnUploadOutlivesItsKeys(t *testing.T) {
	t.Parallel()

	for name, life := range map[string]time.Duration{"they expire": 0, "they are refused early": time.Hour} {
		var issued, oldestValid, stored, refused atomic.Int64
		vend := func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"storage-credentials":[{"prefix":"s3://b/t/","config":{"s3.access-key-id":"k","s3.secret-access-key":"s",
				"s3.session-token":"%09d","s3.session-token-expires-at-ms":"%d"}}]}`, issued.Add(1), time.Now().Add(life).UnixMilli())
		}

		file := func(w http.ResponseWriter, r *http.Request) {
			size := expect.Must(io.Copy(io.Discard, r.Body))
			switch query := r.URL.Query(); {
			case r.Header.Get("X-Amz-Security-Token") < fmt.Sprintf("%09d", oldestValid.Load()):
				refused.Add(1)
				http.Error(w, "<Error><Code>ExpiredToken</Code></Error>", http.StatusBadRequest)
			case query.Has("uploads"):
				oldestValid.Store(issued.Load() + 1)
				fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case query.Has("partNumber"):
				stored.Add(size)
			default:
				fmt.Fprint(w, "<CompleteMultipartUploadResult/>")
			}
		}

		r := scripted(t, copies, map[string]any{"t": vend, "file": file}, ignoreRequest)
		w := expect.Must(expect.Must(r.Storage(t.Context(), someTable, "s3://b/t")).Create(t.Context(), "file"))
		size := expect.Must(w.Write(make([]byte, 9<<20)))
		expect.NoError(t, w.Close())
		expect.Equal(t, stored.Load(), int64(size), name)
		expect.Equal(t, refused.Load() > 0, life > 0, name)
	}
}

func TestTheNodesKeysGoOnlyToItsOwnEndpoint(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", "node-key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")

	requests := make(chan string, 100)
	record := func(server string) func(http.ResponseWriter, *http.Request) {
		return func(_ http.ResponseWriter, r *http.Request) {
			_, key, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
			key, _, _ = strings.Cut(key, "/")
			requests <- key + " at " + server + r.URL.Path
		}
	}

	other := httptest.NewServer(http.HandlerFunc(record("other")))
	defer other.Close()

	named := fmt.Sprintf(`"s3.endpoint":%q`, other.URL)
	vended := `{"config":{"s3.access-key-id":"vended","s3.secret-access-key":"s",` + named + `}}`
	var asked atomic.Bool
	vendOnce := func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, map[bool]string{false: vended, true: "{}"}[asked.Swap(true)])
	}

	refuseVending := func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Iceberg-Access-Delegation") != "" {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprint(w, "{}")
	}

	for name, c := range map[string]struct {
		config, table   any
		keys, sent, err string
	}{
		"nothing is named":       {sent: "node-key at own/b/t/file"},
		"vending is refused":     {table: refuseVending, sent: "node-key at own/b/t/file"},
		"a sink has keys":        {keys: "sink-key:s", sent: "sink-key at own/b/t/file"},
		"keys are vended":        {table: vended, sent: "vended at other/b/t/file"},
		"vending ends":           {table: vendOnce, err: "no longer vends"},
		"the table names one":    {table: `{"config":{` + named + `}}`, err: "not to " + other.URL},
		"the catalog names one":  {config: `{"defaults":{` + named + `}}`, err: "not to " + other.URL},
		"a credential names one": {table: `{"storage-credentials":[{"prefix":"s3","config":{` + named + `}}]}`, err: "not to " + other.URL},
	} {
		r := scripted(t, Config{AWSKeys: c.keys}, map[string]any{"config": c.config, "t": c.table, "file": record("own")}, ignoreRequest)
		b, err := r.Storage(t.Context(), someTable, "s3://b/t")
		if err == nil {
			err = b.Put(t.Context(), "file", []byte("rows"))
		}
		expect.Error(t, err, c.err, name)

		sent := ""
		for len(requests) > 0 {
			sent += <-requests
		}
		expect.Equal(t, sent, c.sent, name)
	}
}

func TestUnsupportedStorageIsRefusedAlsoByTheCheck(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ location, config, want string }{
		{"s3://b/t", `"s3.remote-signing-enabled":"true"`, "remote signing"},
		{"s3://b/t", `"s3.signer":"S3V4RestSigner"`, "remote signing"},
		{"s3://b/t", `"s3.signer":"S3V4RestSigner","s3.remote-signing-enabled":"false"`, ""},
		{"s3a://b/t", `"s3.remote-signing-enabled":"true","s3.access-key-id":"k"`, ""},
		{"s3://b/t", `"s3.sse.type":"custom"`, "SSE-C"},
		{"s3://b/t", `"s3.sse.type":"KMS","s3.access-key-id":"k"`, "KMS key"},
		{"s3://b/t", `"s3.sse.type":"s3"`, ""},
		{"s3://b/t", `"client.region":"a.invalid/"`, "names the region"},
		{"s3://1234--table-s3", "", ""},
		{"gs://b/t", "", "only to S3"},
		{"abfss://c@a.invalid/t", "", "only to S3"},
		{"file:///warehouse/t", "", "only to S3"},
	} {
		table := fmt.Sprintf(`{"metadata":{"location":%q},"config":{%s}}`, c.location, c.config)
		r := scripted(t, copies, map[string]any{"t": table, "tables": table}, ignoreRequest)

		_, err := r.Storage(t.Context(), someTable, c.location)
		expect.Error(t, err, c.want, c)
		expect.Equal(t, errors.Is(err, ErrUnsupported) && Refuses(err), c.want != "", c)
		expect.Error(t, r.Check(t.Context(), someTable.Namespace, "s3://lake/_catalog/db/t"), c.want, c)
	}
}

func TestAStoreWithoutListingAndDeletingForbidsThem(t *testing.T) {
	t.Parallel()

	r := scripted(t, copies, map[string]any{"b": http.StatusMethodNotAllowed, "file": http.StatusNotImplemented}, ignoreRequest)
	b := expect.Must(r.Storage(t.Context(), someTable, "s3://b"))
	expect.ErrorIs(t, b.Delete(t.Context(), "file"), objstore.ErrPermission)

	var listErr error
	for _, err := range b.List(t.Context(), "", "") {
		listErr = err
	}
	expect.ErrorIs(t, listErr, objstore.ErrPermission)
}

func TestTheCheckReportsARefusedCreationUnlessItIsAboutStaging(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		status        int
		message, want string
	}{
		{400, "No access to s3://staging/lake", "catalog.storage=catalog"},
		{500, "Broken", "Broken"},
		{400, "Stage-create is currently not supported", "cannot try out a creation"},
		{406, "Unsupported", "cannot try out a creation"},
		{404, "No such namespace", "db does not exist yet"},
	} {
		r := scripted(t, Config{}, map[string]any{"tables": refusing(c.status, c.message)}, ignoreRequest)
		expect.Error(t, r.Check(t.Context(), someTable.Namespace, "s3://lake/_catalog/db/t"), c.want, c)
	}
}

func TestTheCheckKnowsWhatUnityCatalogNeedsBeforeItHasANamespace(t *testing.T) {
	t.Parallel()

	check := func(c Config) error {
		c.URL = "/api/2.1/unity-catalog/iceberg"
		r := scripted(t, c, map[string]any{"tables": http.StatusNotFound}, ignoreRequest)
		return r.Check(t.Context(), someTable.Namespace, "s3://lake/_catalog/db/t")
	}

	expect.Error(t, check(Config{}), "catalog.storage=catalog")
	expect.ErrorIs(t, check(copies), ErrUnchecked)
}

func TestAPublishedEntryProvesThatCreationsWork(t *testing.T) {
	t.Parallel()

	tables := func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.WriteHeader(http.StatusNotAcceptable)
		}
		fmt.Fprint(w, `{"identifiers":[{"namespace":["db"],"name":"t"}]}`)
	}

	const entry = `{"metadata":{"location":"s3://b/t","properties":{"sluice.copy-of":"s3://lake/t"}}}`
	r := scripted(t, copies, map[string]any{"tables": tables, "t": entry}, ignoreRequest)
	expect.NoError(t, r.Check(t.Context(), someTable.Namespace, "s3://lake/_catalog/db/t"))
}

func TestTheCatalogChoosesAllLocationsOfACopy(t *testing.T) {
	t.Parallel()

	for _, namespace := range []any{http.StatusNotFound, `{"properties":{"location":"s3://b/db"}}`} {
		var last atomic.Value
		r := scripted(t, Config{}, map[string]any{"db": namespace, "db\x1feu": http.StatusNotFound}, func(r *http.Request) {
			body := string(expect.Must(io.ReadAll(r.Body)))
			expect.Equal(t, strings.Contains(body, "location"), false, body)
			last.Store(body)
		})

		expect.Must(r.Create(t.Context(), NewTable{Name: Identifier{[]string{"db", "eu"}, "t"}, FormatVersion: 3}))
		expect.Contains(t, fmt.Sprint(last.Load()), `"format-version":"3"`)
	}
}

// This test sends no request.
func TestS3TablesIsAtAmazonWhereverTheLakeIs(t *testing.T) {
	t.Parallel()

	const address = "iceberg+https://s3tables.eu-west-1.amazonaws.com/iceberg?sigv4=s3tables&region=eu-west-1"
	r := expect.Must(OpenIceberg(Config{URL: address, StorageEndpoint: "http://minio.invalid"}, nil)).(*restCatalog)
	expect.Error(t, r.checkLocation("s3://lake/_catalog/db/t"), "catalog.storage=catalog")

	access := expect.Must(r.accessWith(nil))
	expect.Prints(t, []any{access.Endpoint, access.Region, access.PathStyle}, "[ eu-west-1 false]")
}
