package silver_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

// registeredForm returns a file as Confluent's Python client registers it: a descriptor without JSON names, in Base64.
func registeredForm(file protoreflect.FileDescriptor) string {
	d := protodesc.ToFileDescriptorProto(file)
	_ = walk.DescriptorProtos(d, func(_ protoreflect.FullName, part proto.Message) error { // The function never fails.
		if field, ok := part.(*descriptorpb.FieldDescriptorProto); ok {
			field.JsonName = nil
		}
		return nil
	})
	return base64.StdEncoding.EncodeToString(expect.Must(proto.Marshal(d)))
}

func TestProtobufSchemasThatARegistryReturnsAsDescriptors(t *testing.T) {
	t.Parallel()

	sources := protocompile.SourceAccessorFromMap(map[string]string{
		"shop/price.proto": `syntax = "proto3"; package shop; message Price { int64 in_cents = 1; string currency = 2; }`,
		"shop/order.proto": `syntax = "proto3"; package shop; import "shop/price.proto"; import "google/protobuf/timestamp.proto";
			enum State { NEW = 0; PAID = 1; }
			message Other {}
			message Order { int32 id = 1; Price net_price = 2; google.protobuf.Timestamp placed_at = 3; State state = 4;
				optional string note = 5; map<string, int32> item_counts = 6; oneof payer { string card = 7; int32 account = 8; } }`,
	})

	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: sources})}
	file := expect.Must(compiler.Compile(t.Context(), "shop/order.proto"))[0]
	order, price, timestamp := registeredForm(file), registeredForm(file.Imports().Get(0)), registeredForm(file.Imports().Get(1))

	message := dynamicpb.NewMessage(file.Messages().ByName("Order"))
	expect.NoError(t, prototext.Unmarshal([]byte(`id: 7 net_price {in_cents: 250 currency: "EUR"} placed_at {seconds: 86400} state: PAID
		item_counts {key: "tea" value: 2} card: "visa"`), message))
	const frame = "\x00\x00\x00\x00\x01\x02\x02" // schema 1, and its second message
	value := frame + string(expect.Must(proto.Marshal(message)))

	// Some clients register the well-known types as references. Here, only the answer of Confluent's API has one.
	const references = `[{"name":"shop/price.proto","artifactId":"price","version":"1"}]`
	answers := map[string]string{
		"/schemas/ids/1": fmt.Sprintf(`{"schemaType":"PROTOBUF","schema":%q,"references":[{"name":"shop/price.proto","subject":"price",`+
			`"version":1},{"name":"google/protobuf/timestamp.proto","subject":"timestamp","version":1}]}`, order),
		"/subjects/price/versions/1":     fmt.Sprintf(`{"schema":%q}`, price),
		"/subjects/timestamp/versions/1": fmt.Sprintf(`{"schema":%q}`, timestamp),

		"/apis/registry/v3/ids/contentIds/1":                                     order,
		"/apis/registry/v3/ids/contentIds/1/references":                          references,
		"/apis/registry/v3/groups/default/artifacts/price/versions/1/content":    price,
		"/apis/registry/v3/groups/default/artifacts/price/versions/1/references": "[]",
	}

	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Registry-ArtifactType", "PROTOBUF")
		if answers[r.URL.Path] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, answers[r.URL.Path])
	}))
	t.Cleanup(registry.Close)

	for converter, address := range map[string]string{
		"ProtobufConverter": "schema.registry.url=" + registry.URL,
		config.ApicurioAvro: "apicurio.registry.url=" + registry.URL + "/apis/registry/v3",
	} {
		x := newSink(t, appendFormat, "value.converter="+converter, "value.converter."+address)
		_, err := x.w.dec.Decode(nil, &connectors.Record{Topic: "t", Value: []byte(value)})
		if missing, ok := errors.AsType[connectors.Awaited](err); ok {
			x.must(missing.Await(t.Context(), func(problem string) {
				if problem != "" {
					t.Fatal(problem)
				}
			}))
		}

		x.merge(x.values(value)...)
		x.want(`{"id":7,"item_counts":[["tea",2]],"net_price":{"currency":"EUR","in_cents":250},"note":null,` +
			`"payer_0":{"account":null,"card":"visa"},"placed_at":"1970-01-02T00:00:00.000000Z","state":"PAID"}`)
	}
}
