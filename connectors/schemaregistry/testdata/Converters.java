// Writes one change event with each converter that the standard input names, as a line of JSON: see java_test.go.
import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.math.BigDecimal;
import java.util.*;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.storage.Converter;

public class Converters {
  public static void main(String[] args) throws Exception {
    Schema keySchema = SchemaBuilder.struct().name("shop.Key").field("id", Schema.INT64_SCHEMA).build();
    Schema point = SchemaBuilder.struct().name("shop.Point").optional().field("x", Schema.FLOAT64_SCHEMA).build();
    Schema row = SchemaBuilder.struct().name("shop.Value").optional()
        .field("id", Schema.INT64_SCHEMA)
        .field("small", Schema.OPTIONAL_INT16_SCHEMA)
        .field("name", SchemaBuilder.string().optional().defaultValue("none").build())
        .field("nothing", Schema.OPTIONAL_STRING_SCHEMA)
        .field("paid", Schema.BOOLEAN_SCHEMA)
        .field("rate", Schema.FLOAT32_SCHEMA)
        .field("raw", Schema.BYTES_SCHEMA)
        .field("total", Decimal.builder(2).parameter("connect.decimal.precision", "10").optional().build())
        .field("day", SchemaBuilder.int32().name("io.debezium.time.Date").version(1).build())
        .field("micros", SchemaBuilder.int64().name("io.debezium.time.MicroTimestamp").version(1).build())
        .field("millis", Timestamp.SCHEMA)
        .field("zoned", SchemaBuilder.string().name("io.debezium.time.ZonedTimestamp").version(1).build())
        .field("tags", SchemaBuilder.array(Schema.OPTIONAL_STRING_SCHEMA).build())
        .field("counts", SchemaBuilder.map(Schema.STRING_SCHEMA, Schema.INT32_SCHEMA).build())
        .field("names", SchemaBuilder.map(Schema.INT32_SCHEMA, Schema.STRING_SCHEMA).build())
        .field("place", point)
        .build();
    Schema source = SchemaBuilder.struct().name("shop.Source")
        .field("connector", Schema.STRING_SCHEMA).field("table", Schema.STRING_SCHEMA).field("lsn", Schema.OPTIONAL_INT64_SCHEMA).build();
    Schema envelope = SchemaBuilder.struct().name("shop.Envelope")
        .field("before", row).field("after", row).field("source", source).field("op", Schema.STRING_SCHEMA).build();
    Struct after = new Struct(row).put("id", 7L).put("small", (short) -3).put("name", "\u00dcn\u00ef \"x\"").put("paid", true)
        .put("rate", 1.5f).put("raw", new byte[] {0, -1}).put("total", new BigDecimal("-12.50")).put("day", 20000)
        .put("micros", 1766300000123456L).put("millis", new java.util.Date(1766300000123L)).put("zoned", "2025-12-21T06:53:20.5Z")
        .put("tags", Arrays.asList("a", null)).put("counts", Map.of("k", 1)).put("names", Map.of(4, "four"))
        .put("place", new Struct(point).put("x", 0.25));
    Struct value = new Struct(envelope).put("after", after).put("op", "c")
        .put("source", new Struct(source).put("connector", "postgresql").put("table", "orders").put("lsn", 100L));

    ObjectMapper json = new ObjectMapper();
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = in.readLine()) != null; ) {
      Map<String, String> config = json.readValue(line, new TypeReference<Map<String, String>>() {});
      RecordHeaders headers = new RecordHeaders();
      Map<String, Object> out = new TreeMap<>();
      for (boolean key : new boolean[] {true, false}) {
        Converter c = (Converter) Class.forName(config.get("class")).getConstructor().newInstance();
        c.configure(config, key);
        out.put(key ? "Key" : "Value", key
            ? c.fromConnectData(config.get("topic"), headers, keySchema, new Struct(keySchema).put("id", 7L))
            : c.fromConnectData(config.get("topic"), headers, envelope, value));
      }
      List<Map<String, Object>> list = new ArrayList<>();
      for (Header h : headers) {
        list.add(new TreeMap<>(Map.of("Key", h.key(), "Value", h.value())));
      }
      out.put("Headers", list);
      System.out.println(json.writeValueAsString(out));
    }
    System.exit(0); // the registry's client leaves threads behind
  }
}
