package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestALetterIsRetriedWhenTheRegistryGetsItsSchema(t *testing.T) {
	t.Parallel()
	var isRegistered atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := map[string]any{"schema": `{"type":"record","name":"Click","fields":[{"name":"n","type":"int"}]}`}
		if r.URL.Path == "/schemas/ids/2" && !isRegistered.Load() {
			w.WriteHeader(http.StatusNotFound)
			answer = map[string]any{"error_code": 40403, "message": "Schema not found"}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(registry.Close)

	s := newShop(t)
	s.br.Topic("web", 1)
	s.br.Put(broker.Rec("web", 0, "", "\x00\x00\x00\x00\x01\x02"))
	s.br.Put(broker.Rec("web", 0, "", "\x00\x00\x00\x00\x02\x04"))
	s.run(0, "connector create web topics=web cdc.format=append value.converter=AvroConverter value.converter.schema.registry.url="+
		registry.URL)
	s.until("connector letters web", "does not exist in the registry")

	isRegistered.Store(true)
	s.awaitRows("silver/web", 2)
	s.until("connector status web", "health: ok")
}

func TestTheLetterOfDelimitedProtobufNamesTheLength(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "hit.proto")
	expect.NoError(t, os.WriteFile(file, []byte(`syntax = "proto3"; message Hit { int32 ms = 1; string path = 2; }`), 0o600))

	s := newShop(t)
	s.br.Topic("hits", 1)
	s.br.Put(broker.Rec("hits", 0, "", "\x06\x08\x07\x12\x02/a"))
	s.run(0, "connector create hits topics=hits cdc.format=append value.converter=ProtobufConverter value.converter.schema.file="+file)
	s.until("connector letters hits", "begins with its length")
}
