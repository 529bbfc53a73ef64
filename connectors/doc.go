// Package connectors defines records, changes, values and positions. The packages below it implement formats and protocols:
//
//   - Where records come from: kafka (the broker), capture (the logs of databases) and schemaregistry.
//   - What they mean: cdc (change formats), smt (transforms) and eventmodel (the models of event stores).
//   - The properties of all connectors, in config.
//
// The connector classes are in worker.
//
// These packages do not know the cluster and serve no HTTP, so they can be used and tested without a node.
//
// A record meets the types in this order: Record (bytes and Kafka coordinates), Change (the effect of one event on a
// row or table), Row and Value (present, NULL, unavailable or absent) and Position (the place in the source's log, as
// comparable bytes).
package connectors
