// Package connectors defines records, changes, values and positions. The packages below it implement formats and protocols:
//
//   - What comes in: kafka (the broker), registry (schema registries), cdc (change formats), smt (transforms), and events (the models of
//     event stores).
//   - The lake, which is about half of the code: store (object storage), columnar (Arrow and Parquet), delta (the table format), lakestate
//     (consistent versions of several tables), and sql (the query engine).
//   - The properties of all connectors, in config.
//
// The connector classes are not here, but in worker/internal, and the readers of databases are in connectors/capture.
//
// These packages do not know the cluster and serve no HTTP, so they can be used and tested without a node.
//
// A record meets the types in this order: Record (bytes and Kafka coordinates), Change (the effect of one event on a
// row or table), Row and Value (present, NULL, unavailable or absent) and Position (the place in the source's log, as
// comparable bytes).
package connectors
